//! `rubellite upgrade`: groups get this program node by node, while a client checks its writes.
//!
//! The older program is a copy of ours with another number of its build, or the one that `RUBELLITE_OLDER` names.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use e2e::cluster::Client;
use e2e::{Connection, Output, Program, Server, absent, ports, sentinels, wait};
use tempfile::TempDir;

use crate::cluster::checker::Checker;

/// Our binary, and one that is older.
struct Programs {
    ours: PathBuf,
    older: PathBuf,
    folder: TempDir,
}

impl Programs {
    fn find() -> Option<Programs> {
        if !Program::ours().is_rubellite() {
            absent("only rubellite has `upgrade`");
            return None;
        }
        let ours = std::fs::canonicalize(Program::ours().folder().join("redis-server")).expect("the binary");
        // A name with a blank, which has to survive a shell.
        let folder = tempfile::Builder::new().prefix("rubellite upgrade ").tempdir().expect("a folder for a test");
        if let Some(older) = std::env::var_os("RUBELLITE_OLDER") {
            return Some(Programs { ours, older: older.into(), folder });
        }
        let build = Server::start(&[]).info("redis_build_id");
        let digits = (0..build.len() / 2).filter_map(|at| u8::from_str_radix(&build[2 * at..2 * at + 2], 16).ok());
        let number: Vec<u8> = digits.collect();
        if number.len() < 8 {
            absent("the linker has given our program no number");
            return None;
        }
        let mut program = std::fs::read(&ours).expect("the binary");
        let at = program.windows(number.len()).position(|bytes| bytes == number).expect("its own number");
        program[at] ^= 0xff;
        let (written, older) = (folder.path().join("written"), folder.path().join("rubellite"));
        std::fs::copy(&ours, &written).expect("room for a copy");
        std::fs::write(&written, program).expect("room for a copy");
        // What this process has open for writing may be open still in a child that another test starts, and cannot be run meanwhile.
        let copied = Command::new("cp").arg(&written).arg(&older).status();
        assert!(copied.is_ok_and(|status| status.success()), "room for a copy");
        Some(Programs { ours, older, folder })
    }

    /// The folder of a group.
    fn group(&self) -> PathBuf {
        self.folder.path().join("group")
    }

    fn run(&self, program: &Path, words: &[&str]) -> Output {
        let mut command = Command::new(program);
        command.args(words).arg("--dir").arg(self.group()).stdin(Stdio::null());
        Output::of(command)
    }

    /// Has the older program start a group; the port of its first node.
    fn up(&self, shape: &str, nodes: u16, more: &[&str]) -> u16 {
        let base_port = ports::claim_row(nodes);
        let port = base_port.to_string();
        let up = self.run(&self.older, &[&["up", shape, "--base-port", &port], more].concat());
        assert!(up.status.success(), "{}{}", up.stdout, up.stderr);
        base_port
    }

    /// Upgrades the group, and looks whether every node runs our program.
    fn upgrade(&self, words: &[&str]) -> String {
        let told = self.run(&self.ours, &["upgrade"]);
        assert!(told.status.success() && told.stdout.contains("Nothing was changed"), "{}{}", told.stdout, told.stderr);
        let done = self.run(&self.ours, &[&["upgrade", "--apply"], words].concat());
        assert!(done.status.success(), "{}{}", done.stdout, done.stderr);
        eprintln!("{}", done.stdout);
        let after = self.run(&self.ours, &["upgrade"]);
        assert!(after.stdout.contains("All servers already run this version"), "{}{}", after.stdout, after.stderr);
        done.stdout
    }
}

impl Drop for Programs {
    fn drop(&mut self) {
        if self.group().exists() {
            self.run(&self.ours, &["down"]);
        }
    }
}

/// What a writer has seen.
#[derive(Debug, Default)]
struct Written {
    acknowledged: usize,
    longest: Duration,
}

/// Writes numbers to whoever is the primary while `act` runs, then looks whether the last that was acknowledged of each key is there.
fn write_during(primary: impl Fn() -> Option<SocketAddr> + Sync, act: impl FnOnce()) -> Written {
    const KEYS: usize = 100;
    let (over, count) = (AtomicBool::new(false), AtomicUsize::new(0));
    let connect = || Connection::open_at(primary()?).ok();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let (mut written, mut known, mut link) = (Written::default(), [0; KEYS], None);
            let mut last = Instant::now();
            while !over.load(Ordering::Relaxed) {
                let number = count.load(Ordering::Relaxed) + 1;
                let words = ["SET".to_owned(), format!("k:{}", number % KEYS), number.to_string()];
                let reply = link.take().or_else(connect).and_then(|mut link| Some((link.call(&words).ok()?, link)));
                let Some((_, again)) = reply.filter(|(reply, _)| reply.to_string() == "OK") else {
                    std::thread::sleep(Duration::from_millis(2));
                    continue;
                };
                link = Some(again);
                known[number % KEYS] = number;
                count.store(number, Ordering::Relaxed);
                written.acknowledged += 1;
                written.longest = written.longest.max(last.elapsed());
                last = Instant::now();
                std::thread::sleep(Duration::from_millis(1));
            }
            let mut reader = wait::until_some("the primary", connect);
            for (key, number) in known.iter().enumerate() {
                let found = reader.run(&format!("GET k:{key}")).text();
                assert_eq!(found, number.to_string(), "k:{key} was acknowledged");
            }
            written
        });
        wait::until("some writes", || count.load(Ordering::Relaxed) > KEYS || writer.is_finished());
        // The writer ends in a test that fails, too.
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(act));
        over.store(true, Ordering::Relaxed);
        let written = writer.join().expect("no write is lost");
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        eprintln!("{written:?}");
        written
    })
}

#[test]
fn a_primary_and_its_replica_change_places_and_back() {
    let Some(programs) = Programs::find() else { return };
    let port = programs.up("primary-replica", 2, &["--replicas", "1"]);
    let place = SocketAddr::from(([127, 0, 0, 1], port));
    write_during(
        || Some(place),
        || {
            let said = programs.upgrade(&[]);
            assert!(said.contains("clients that know only server-1 cannot write"), "{said}");
        },
    );
    let mut first = Connection::open(port).expect("it runs");
    assert!(first.run("INFO replication").text().contains("role:master"), "the place is the same");
}

#[test]
fn sentinels_and_their_servers_are_upgraded_under_load() {
    upgrade_sentinel_group(&["--replicas", "1"]);
}

#[test]
fn a_durable_sentinel_group_is_upgraded_under_load() {
    upgrade_sentinel_group(&["--replicas", "1", "--durable"]);
}

fn upgrade_sentinel_group(options: &[&str]) {
    let Some(programs) = Programs::find() else { return };
    let port = programs.up("sentinel", 5, options);
    // Any of the Sentinels tells, since each is away for a moment.
    let tell = || (2..5).find_map(|n| sentinels::primary(SocketAddr::from(([127, 0, 0, 1], port + n))));
    write_during(tell, || drop(programs.upgrade(&[])));
    assert!(tell().is_some_and(|primary| primary.port() == port + 1), "the replica has taken over");
}

#[test]
fn a_cluster_is_upgraded_under_load() {
    let Some(programs) = Programs::find() else { return };
    upgrade_cluster(&programs, programs.up("cluster", 6, &[]));
}

#[test]
fn a_durable_cluster_is_upgraded_under_load() {
    let Some(programs) = Programs::find() else { return };
    upgrade_cluster(&programs, programs.up("cluster", 6, &["--durable"]));
}

#[test]
fn two_durable_sites_are_upgraded_under_load() {
    const NODES: u16 = 12;
    let Some(programs) = Programs::find() else { return };
    let port = programs.up("active-active", NODES, &["--sites", "2", "--primaries", "3", "--replicas", "1"]);
    let node = |n: u16| Connection::open(port + n).expect("it runs");
    for line in ["CONFIG SET durability replicated", "CONFIG REWRITE"] {
        (0..NODES).for_each(|n| node(n).expect(line, "OK"));
    }
    let is_member = |n| node(n).run("INFO durability").text().contains("durability_member:1");
    wait::until("all nodes to be in sync", || (0..NODES).all(is_member));
    upgrade_cluster(&programs, port);

    assert!((0..NODES).all(|n| node(n).run("CONFIG GET durability").to_string().contains("replicated")));
    let mut sites = [0, NODES / 2].map(|n| Client::knowing(vec![SocketAddr::from(([127, 0, 0, 1], port + n))]));
    for key in Checker::keys() {
        wait::until("the other site to have the last write", || {
            let [here, there] = sites.each_mut().map(|site| site.call(&key, &["GET", &key], Duration::from_secs(30)));
            here.is_some() && here == there
        });
    }
}

/// Upgrades the group while a checker writes to the cluster at `port`.
fn upgrade_cluster(programs: &Programs, port: u16) {
    let checker = Checker::start(port, false);
    programs.upgrade(&[]);
    let checked = checker.stop();
    eprintln!("{} writes, the longest command took {:?}", checked.writes, checked.longest);
    assert_eq!(checked.lost, 0);
}

#[test]
fn a_command_restarts_what_was_started_otherwise() {
    let Some(programs) = Programs::find() else { return };
    let port = ports::claim();
    let folder = programs.folder.path();
    let config = folder.join("redis.conf");
    let text = format!(
        "port {port}\nbind 127.0.0.1\ndir \"{}\"\ndaemonize yes\npidfile \"{0}/pid\"\nlogfile \"{0}/log\"\nsave \"\"\n",
        folder.display()
    );
    std::fs::write(&config, text).expect("a file of ours");
    let start = |program: &Path| {
        let started = Output::of({
            let mut command = Command::new(program);
            command.arg("server").arg(&config);
            command
        });
        assert!(started.status.success(), "{started:?}");
    };
    start(&programs.older);
    let _ends = Ends(port);
    let mut server = wait::until_some("a server that takes writes", || {
        let mut server = Connection::open(port).ok()?;
        let reply = server.call(&["SET", "k", "v"]).ok()?;
        (reply.to_string() == "OK").then_some(server)
    });
    let place = format!("127.0.0.1:{port}");
    let upgrade = |command: &str| {
        let mut upgrade = Command::new(&programs.ours);
        upgrade.args(["upgrade", &place, "--apply", "--within", "20", "--restart", command]);
        Output::of(upgrade)
    };
    // Its data would be lost.
    let refused = upgrade("false");
    assert!(refused.status.code() == Some(1) && refused.stderr.contains("would lose its 1 keys"), "{refused:?}");
    server.expect("CONFIG SET appendonly yes", "OK");
    server.expect("CONFIG REWRITE", "OK");
    wait::until("the file", || server.run("INFO persistence").text().contains("aof_rewrite_in_progress:0"));

    let failed = upgrade("exit 3");
    assert!(failed.stderr.contains("exit status: 3") && failed.stderr.contains("Current state"), "{failed:?}");
    let again = |program: &Path| {
        format!(
            "[ \"$RUBELLITE_HOST\" = 127.0.0.1 ] && '{}' cli -p $RUBELLITE_PORT SHUTDOWN; exec '{}' server '{}'",
            programs.ours.display(),
            program.display(),
            config.display()
        )
    };
    let same = upgrade(&again(&programs.older));
    assert!(same.stderr.contains("restarted with"), "{same:?}");
    // That is told of a server that still loads, too, and no upgrade begins with one that does.
    wait::until("the data to be loaded", || {
        Connection::open(port).expect("it runs").run("INFO persistence").text().contains("\nloading:0")
    });
    let done = upgrade(&again(&programs.ours));
    assert!(done.status.success() && done.stdout.contains("All servers run"), "{done:?}");
    Connection::open(port).expect("it runs").expect("GET k", "\"v\"");
}

/// Ends a server in the background, in a test that fails as well.
struct Ends(u16);

impl Drop for Ends {
    fn drop(&mut self) {
        if let Ok(mut server) = Connection::open(self.0) {
            let _ = server.call(&["SHUTDOWN", "NOSAVE", "NOW", "FORCE"]);
        }
    }
}
