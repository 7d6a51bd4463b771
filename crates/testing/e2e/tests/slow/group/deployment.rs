//! A guide's machines, and a shell on its workstation into which the page is typed.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::page::Block;
use e2e::{Hosts, Program, Shell, require};
use tempfile::TempDir;

use super::machine::{Init, Machine, WORKSTATION};
use super::package;

const GUIDES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/guide");
/// Besides the servers' hosts. `shop.example.com` is the load balancer on `balanced`, and the first three hosts
/// everywhere else.
const MACHINES: [&str; 4] = ["store", "direct", "balanced", WORKSTATION];

/// The parts of SeaweedFS talk through sockets in `/tmp` that are named after their ports, so the stores of two tests
/// would mix. The program is opened first, because it may be under `/tmp` too.
const START_STORE: &str = "\
    exec 3<\"$(command -v weed)\" && mount -t tmpfs tmpfs /tmp && \
    cd /var/lib && exec /proc/self/fd/3 server -dir=. -ip=127.0.0.1 -ip.bind=0.0.0.0 -master.telemetry=false \
    -master.volumeSizeLimitMB=64 -volume.max=50 -s3 -s3.port=8333 -s3.port.iceberg=0";
/// The store creates buckets before it has a volume for objects.
const CREATE_BUCKET: &str = r#"
s3() {
  curl -sf -m 10 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --aws-sigv4 aws:amz:us-east-1:s3 \
    -u $AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY "$@"
}
probe=$AWS_ENDPOINT_URL/backups/probe
until s3 -XPUT $AWS_ENDPOINT_URL/backups; s3 -XPUT -H Content-Type:text/plain -d ready $probe &&
  test "$(s3 $probe)" = ready; do sleep 1; done
"#;

/// `expect_metric QUERY VALUE` waits until Prometheus gives that answer. `expect_no_alerts` leaves out those about the disk of
/// the machine that runs the test.
const QUERIES: &str = r#"
query() { curl -sf http://127.0.0.1:9091/api/v1/query --data-urlencode "query=$1"; echo; }
expect_metric() { until query "$1" | grep ",\"$2\"]"; do sleep 1; done; }
expect_no_alerts() {
  expect_metric 'count(up == 1)' $1
  until curl -sf http://127.0.0.1:9091/api/v1/rules >rules && grep -q '"health":"ok"' rules &&
    ! grep -qE '"health":"(err|unknown)"' rules; do sleep 1; done
  until query 'ALERTS{alertname!~"RubelliteDisk.*"}' | tee /dev/stderr | grep -qF '"result":[]'; do sleep 5; done
}
"#;

fn blocks(page: &str) -> Vec<Block> {
    e2e::page::blocks(&fs::read_to_string(Path::new(GUIDES).join(page)).unwrap())
}

/// The block under this heading that is neither a shell command nor its output.
pub fn file_in(page: &str, heading: &str) -> String {
    blocks(page).into_iter().find(|block| block.heading == heading && !block.is_command).expect(heading).text
}

/// The same in the group's guide.
pub fn file_under(heading: &str) -> String {
    file_in("production.md", heading)
}

/// How a host goes away. Afterwards its processes are dead and its link is down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// SIGKILL comes first, so the kernel closes the connections.
    Crash,
    /// The link goes first, so no peer learns that a connection has ended.
    Silent,
}

/// The fields are dropped in this order.
pub struct Deployment {
    shell: Shell,
    _store: Shell,
    prometheus: Option<Shell>,
    machines: Vec<Machine>,
    hosts: Hosts,
    directory: TempDir,
    /// The page's commands that have not run yet.
    unread: Vec<Block>,
    /// Lines that the page shows and its commands did not print.
    pub unprinted: Vec<String>,
    scripts: usize,
}

impl Deployment {
    /// Installs the package of this binary on the hosts, and follows the page until the group runs and has its user. The tasks of
    /// `operate.md` can follow in the same shell.
    pub fn start(binary: &Path) -> Deployment {
        let mut deployment = Deployment::prepare("production.md", &["db1", "db2", "db3", "db4", "dr1"], binary);
        deployment.unread.extend(blocks("operate.md").into_iter().filter(|block| block.is_command));
        deployment.follow_and_compare("Start the group");
        deployment
    }

    /// Installs the package of this binary on these hosts, and creates the page's bucket, certificates, configuration file and
    /// commands.
    pub fn prepare(page: &str, servers: &[&'static str], binary: &Path) -> Deployment {
        let all = [servers, &MACHINES[..]].concat();
        ["weed", "curl", "openssl"].into_iter().for_each(|tool| drop(require::tool(tool)));
        let (hosts, directory) = (Hosts::new(all.len() as u8), tempfile::tempdir().unwrap());
        let package = package::build(Path::new(package::UTILS), binary, directory.path(), "first");
        package::unpack_shared_files(&package, &directory.path().join(WORKSTATION).join("files"));
        let line = |at: usize, name: &str| format!("{} {name}\n", hosts.host(at).ip);
        let names: String = all.iter().enumerate().map(|(at, name)| line(at, name)).collect();
        let boot = |(at, name): (usize, &'static str)| {
            let shop = if name == "balanced" { at..at + 1 } else { 0..3 };
            let shop: String = shop.map(|at| line(at, "shop.example.com")).collect();
            let init = if at < servers.len() { Init::Systemd } else { Init::Script };
            Machine::new(name, hosts.host(at), directory.path(), &format!("127.0.0.1 localhost\n{names}{shop}"), init)
        };
        let machines: Vec<Machine> = all.into_iter().enumerate().map(boot).collect();
        machines[..servers.len()].iter().for_each(|server| server.install("first"));
        let open = |name: &str, line: &str| Shell::open(machines[index(&machines, name)].command(line));
        let (shell, store) = (open(WORKSTATION, "exec bash -e"), open("store", START_STORE));
        let unread = blocks(page).into_iter().filter(|block| block.is_command).collect();
        let mut deployment = Deployment {
            shell,
            _store: store,
            prometheus: None,
            machines,
            hosts,
            directory,
            unread,
            unprinted: Vec::new(),
            scripts: 0,
        };

        deployment.run(&format!("cd; {CREATE_BUCKET}"));
        deployment.follow_and_compare("Create certificates");
        fs::write(deployment.on_workstation("rubellite.conf"), file_in(page, "Write the configuration")).unwrap();
        deployment.take_of_group("Save the commands").iter().for_each(|text| deployment.run(text));
        deployment
    }

    /// The commands under a heading of the group's guide, to which the cluster's refers.
    fn take_of_group(&mut self, heading: &str) -> Vec<String> {
        self.unread.retain(|block| block.heading != heading);
        let blocks = blocks("production.md").into_iter().filter(|block| block.heading == heading && block.is_command);
        blocks.map(|block| block.text).collect()
    }

    /// Follows the page's section on monitoring, and waits until Prometheus has scraped this many healthy servers.
    pub fn monitor(&mut self, servers: usize) {
        let (program, command) = (require::tool("prometheus"), self.take_of_group("Try the alerts").concat());
        assert!(command.starts_with("prometheus "), "{command}");
        self.follow_and_compare("Monitor");
        let (directory, program) = (self.on_workstation(""), Path::new(program.get_program()).with_file_name(""));
        let line =
            format!("cd {} && exec setpriv --pdeathsig KILL {}{command}", directory.display(), program.display());
        let prometheus = Shell::open(self.machine(WORKSTATION).command(&line));
        prometheus.wait_for("Server is ready");
        self.prometheus = Some(prometheus);
        self.run(&format!("{QUERIES}expect_no_alerts {servers}"));
    }

    /// Installs the package of the binary under test on these hosts.
    pub fn upgrade_packages(&self, names: &[&str]) {
        let binary = Program::ours().by_own_name();
        package::build(Path::new(package::UTILS), Path::new(binary.get_program()), self.directory.path(), "next");
        names.iter().for_each(|name| self.machine(name).install("next"));
    }

    /// Runs the commands under this heading, and checks that they print the lines that the page shows, in order. Digits may
    /// differ, as sizes and roles do.
    pub fn follow_and_compare(&mut self, heading: &str) {
        for block in self.take(heading) {
            let before = self.shell.output().len();
            self.run(&block.text);
            let printed = self.shell.output().split_off(before);
            println!("{printed}");
            let missing = block.first_unprinted(&printed);
            self.unprinted.extend(missing.map(|line| format!("{heading}: {line}")));
        }
    }

    fn take(&mut self, heading: &str) -> Vec<Block> {
        let blocks: Vec<Block> = self.unread.extract_if(.., |block| block.heading == heading).collect();
        assert!(!blocks.is_empty(), "the page has no commands under {heading:?}");
        blocks
    }

    /// The headings whose commands have not run.
    pub fn unread(&self) -> Vec<&str> {
        self.unread.iter().map(|block| block.heading.as_str()).collect()
    }

    /// Runs commands in the workstation's shell. One that fails ends the shell, and so the test.
    pub fn run(&mut self, script: &str) {
        self.scripts += 1;
        let (path, end) = (self.directory.path().join("script"), format!("--- end of script {}.", self.scripts));
        fs::write(&path, script).unwrap();
        self.shell.type_line(&format!("cat {0}; echo; . {0} </dev/null; echo '{end}'", path.display()));
        self.shell.wait_for(&end);
    }

    /// A file in the directory that the page has created.
    pub fn on_workstation(&self, file: &str) -> PathBuf {
        self.directory.path().join(WORKSTATION).join("shop").join(file)
    }

    pub fn machine(&self, name: &str) -> &Machine {
        &self.machines[index(&self.machines, name)]
    }

    pub fn lose(&mut self, name: &str, loss: Loss) {
        let at = index(&self.machines, name);
        if loss == Loss::Silent {
            self.hosts.cut(at);
        }
        self.machines[at].power_off();
        if loss == Loss::Crash {
            self.hosts.cut(at);
        }
    }

    /// Boots a lost host, and waits until systemd has started its enabled units.
    pub fn power_on(&mut self, name: &str) {
        let at = index(&self.machines, name);
        self.hosts.mend(at);
        self.machines[at].power_on();
        self.machines[at].run("systemctl start multi-user.target");
    }

    /// Boots a lost host, and waits until it is a member again.
    pub fn bring_back(&mut self, name: &str) {
        self.power_on(name);
        self.run(&format!("rubellite group wait {name}:6379"));
    }
}

fn index(machines: &[Machine], name: &str) -> usize {
    machines.iter().position(|machine| machine.name == name).expect(name)
}

impl Drop for Deployment {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = self.machines.iter().map(|machine| (machine.name, machine.log()));
            logs.filter(|(_, log)| !log.is_empty()).for_each(|(name, log)| eprintln!("--- log of {name}\n{log}"));
        }
    }
}
