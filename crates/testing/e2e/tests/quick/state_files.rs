//! Every registered state file, deleted, truncated and corrupted; and `rubellite reset-identity`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use e2e::{Builder, Output, Program, Server, wait};
use statefile::{Format, Identity, OnDamage, StateFile};

use crate::support::archive::{Archive, flush};

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// Running processes that together have every state file.
struct Deployment {
    server: Server,
    node: Server,
    sentinel: Server,
    member: Server,
    _archive: Archive,
}

impl Deployment {
    fn start() -> Deployment {
        let archive = Archive::in_directory();
        let server = archive.start(&["--appendonly", "yes", "--durability", "replicated", "--shared-config", "yes"]);
        let sentinel = Builder::ours().sentinel_of(&server, 2);
        let mut node =
            Server::prepare(&Program::ours(), &["--cluster-enabled", "yes", "--cluster-config-file", "nodes-a.conf"]);
        node.add_arguments(&["--save", "3600 1", "--user", "former"]);
        node.boot();
        node.connect().expect("ACL DELUSER former", "(integer) 1");
        node.connect().expect("CLUSTER ADDSLOTSRANGE 0 16383", "OK");
        server.connect().expect("DURABILITY FORCE", "OK");
        for it in [&server, &node] {
            // The value looks like a Sentinel's state, and must not be taken for it.
            wait::until("a write", || !it.connect().call(&["SET", "key", "\nsentinel myid 0\n"]).unwrap().is_error());
            it.connect().expect("SAVE", "OK");
        }
        server.connect().expect("ACL SETUSER app on >secret", "OK");
        flush(&server);
        node.connect().expect("CLUSTER SAVECONFIG", "OK");
        // These take a lost slot, a partial restore, an earlier damage and an earlier reset.
        fs::copy(node.file("dump.rdb"), node.file("nodes-a.conf.aside")).unwrap();
        for name in ["PARTIAL-RESTORE.txt", "nodes-a.conf.damaged", "old.conf.former", "shared.state.replaced"] {
            fs::write(node.file(name), "some text\n").unwrap();
        }
        // This takes a second server in the directory.
        fs::write(node.file("dump-1.rdb.name"), "dump-1.rdb\n").unwrap();
        let mut member = Builder::ours().plan_members(3).servers.remove(0);
        member.boot();
        wait::until("a member's Sentinel", || !member.info("group_sentinel_id").is_empty());
        let deployment = Deployment { server, node, sentinel, member, _archive: archive };
        for file in statefile::ALL {
            let has_it = |it: &&Server| find(&read_all(it.folder()), file).is_some();
            let Deployment { server, node, sentinel, member, .. } = &deployment;
            wait::until(file.name, || [server, node, sentinel, member].iter().any(has_it));
        }
        deployment
    }
}

fn read_all(directory: &Path) -> Files {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let read = |path: PathBuf| match path.is_dir() {
        true => read_all(&path),
        false => fs::read(&path).map(|bytes| (path, bytes)).into_iter().collect(),
    };
    paths.flat_map(read).collect()
}

/// All files get the same time, as after a crash.
fn replace_all(directory: &Path, files: &Files) {
    read_all(directory).keys().for_each(|path| fs::remove_file(path).unwrap());
    for (path, bytes) in files {
        fs::write(path, bytes).and_then(|()| fs::File::open(path)?.set_modified(std::time::UNIX_EPOCH)).unwrap();
    }
}

fn name(path: &Path) -> &str {
    path.file_name().unwrap().to_str().unwrap()
}

fn is(path: &Path, file: &StateFile) -> bool {
    match file {
        _ if *file == statefile::NODES => name(path) == "nodes-a.conf",
        _ if *file == statefile::SENTINEL => name(path) == "sentinel.conf",
        _ => file.matches(name(path).as_bytes()),
    }
}

fn find(files: &Files, file: &StateFile) -> Option<PathBuf> {
    files.keys().find(|path| is(path, file)).cloned()
}

/// The ID of a cluster node or Sentinel.
fn node_id(server: &Server) -> Option<String> {
    let replies = ["CLUSTER MYID", "SENTINEL MYID"].map(|line| server.run(line));
    replies.iter().find(|reply| !reply.is_error()).map(|reply| reply.text())
}

fn keys(server: &Server) -> Option<String> {
    let info = server.run("INFO keyspace").text();
    info.lines().find_map(|line| Some(line.strip_prefix("db0:")?.split(',').next()?.to_owned()))
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Fault {
    Deleted,
    Truncated,
    /// As after a power failure.
    Zeroed,
    /// Only a checksum can detect it.
    BitFlipped,
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn every_state_file_is_deleted_truncated_and_corrupted() {
    e2e::rubellite_only!("state files");
    let Deployment { server, node, sentinel, member, _archive } = Deployment::start();
    let mut all = [sentinel, server, node, member].map(|mut it| {
        let before = (node_id(&it), keys(&it));
        assert!(it.shut_down("").success());
        (read_all(it.folder()), before, it)
    });
    for path in all.iter().flat_map(|(files, ..)| files.keys()) {
        let is_data = [".rdb", ".aof", ".manifest"].iter().any(|suffix| name(path).ends_with(suffix));
        assert!(is_data || statefile::ALL.iter().any(|file| is(path, file)), "{path:?} is not registered");
    }
    for &file in statefile::ALL {
        let (intact, (id, data), server) = all.iter_mut().find(|(files, ..)| find(files, file).is_some()).unwrap();
        let path = find(intact, file).unwrap();
        for fault in [Fault::Deleted, Fault::Truncated, Fault::Zeroed, Fault::BitFlipped] {
            let (what, mut files) = (format!("{} {fault:?}", file.name), intact.clone());
            let bytes = files.get_mut(&path).unwrap();
            let at = bytes.trim_ascii_end().len() * 2 / 3;
            match fault {
                Fault::Deleted => _ = files.remove(&path),
                Fault::Truncated => bytes.truncate(at),
                Fault::Zeroed => bytes[at..].fill(0),
                Fault::BitFlipped if file.format == Format::Plain => continue,
                Fault::BitFlipped => bytes[at] ^= 1,
            }
            replace_all(server.folder(), &files);
            let is_needed = [statefile::SENTINEL, statefile::SHARED].contains(file);
            let is_fatal = if fault == Fault::Deleted { is_needed } else { file.on_damage == OnDamage::Exit };
            if is_fatal {
                server.spawn();
                assert_eq!(server.wait_for_end().code(), Some(1), "{what}");
                continue;
            }
            server.boot();
            let keeps_id = *file != statefile::NODES || fault != Fault::Deleted;
            assert_eq!((node_id(server) == *id, &keys(server)), (keeps_id, &*data), "{what}");
            server.kill();
            let log = server.log();
            let has_warned = log.lines().any(|line| line.contains(" # ") && line.contains(name(&path)));
            let must_warn = fault != Fault::Deleted && matches!(file.on_damage, OnDamage::Warn | OnDamage::Restore(_));
            assert_eq!(has_warned, must_warn, "{what}: {log}");
            if must_warn && file.on_damage != OnDamage::Warn {
                assert_eq!(fs::read(statefile::DAMAGED.beside(&path)).unwrap(), files[&path], "{what}");
            }
            if *file == statefile::POSITION {
                assert!(!log.contains("Recovered replication ID"), "{what}: {log}");
            }
        }
    }
}

fn reset(directory: &Path, options: &[&str]) -> Output {
    let mut command = Program::ours().by_own_name();
    command.arg("reset-identity").arg(directory).args(options);
    Output::of(command)
}

fn assert_in_use(directory: &Path) {
    let output = reset(directory, &[]);
    assert!(output.status.code() == Some(1) && output.stderr.contains("a running server uses"), "{output:?}");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_reset_keeps_the_data_and_gives_up_every_identity() {
    e2e::rubellite_only!("state files");
    let Deployment { server, node, sentinel, _archive, .. } = Deployment::start();
    for mut it in [sentinel, server, node] {
        let (id, data, was_member) = (node_id(&it), keys(&it), it.run("INFO").text().contains("durability_member:1"));
        assert_in_use(it.folder());
        assert!(it.shut_down("").success());
        let before = read_all(it.folder());
        let identity = |path: &Path| statefile::ALL.iter().find(|file| is(path, file)).map(|file| file.identity);
        assert!(reset(it.folder(), &["--dry-run"]).stdout.contains("Would rename"));
        assert_eq!(read_all(it.folder()), before);

        let mut changed = Vec::new();
        for (options, lost) in [(&["--keep-node-id"][..], Identity::Directory), (&[][..], Identity::Node)] {
            let (output, after) = (reset(it.folder(), options), read_all(it.folder()));
            assert!(output.status.success(), "{output:?}");
            changed.push(Some(lost));
            for (path, bytes) in &before {
                let is_reset = changed.contains(&identity(path));
                assert_eq!(after.get(path) != Some(bytes), is_reset, "{path:?} {options:?}");
                assert_eq!(after.get(&statefile::FORMER.beside(path)), is_reset.then_some(bytes), "{path:?}");
                assert_eq!(output.stdout.contains(&format!("{} (", path.display())), identity(path) == Some(lost));
            }
        }
        assert!(reset(it.folder(), &[]).stdout.contains("has no file that holds an identity"));

        it.boot();
        assert_eq!(keys(&it), data);
        assert!(id.is_none() || node_id(&it).is_some_and(|new| Some(new) != id));
        assert_eq!(was_member, id.is_none());
        if was_member {
            assert_eq!(it.info("durability_member"), "0");
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_reset_finds_a_server_whose_dir_is_elsewhere_or_has_changed() {
    e2e::rubellite_only!("state files");
    let other = tempfile::tempdir().unwrap();
    let elsewhere = other.path().to_str().unwrap();
    let sentinel = Server::sentinel(&Program::ours(), &format!("bind 127.0.0.1\nport PORT\ndir {elsewhere}\n"));
    assert_in_use(sentinel.folder());
    drop(sentinel);

    let node =
        Server::start(&["--cluster-enabled", "yes", "--cluster-config-file", &format!("{elsewhere}/nodes.conf")]);
    assert_in_use(other.path());
    drop(node);

    // Its title does not give it away, so only the lock does.
    let server = Server::start(&["--enable-protected-configs", "yes", "--proc-title-template", "hidden"]);
    server.connect().expect(&format!("CONFIG SET dir {elsewhere}"), "OK");
    assert_in_use(other.path());
    assert!(reset(server.folder(), &[]).status.success());
    for (path, options) in [("missing", &[][..]), ("nodes.conf", &[]), (".", &["--force"]), (".", &["second"])] {
        let output = reset(&other.path().join(path), options);
        assert_eq!((output.status.code(), output.stderr.lines().count()), (Some(1), 1), "{output:?}");
    }
}
