//! A primary returns with older files than its replicas. In every topology and start order their later writes survive,
//! however often it restarts and whatever has expired. Servers without persistence return empty.

use std::fs;

use e2e::{Builder, Server, wait};

use self::Persistence::{Aof, Cache, Snapshot};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Persistence {
    Cache,
    Snapshot,
    Aof,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    persistence: Persistence,
    has_expired_keys: bool,
    is_primary_first: bool,
    starts: usize,
}

fn cases(kinds: &[Persistence]) -> impl Iterator<Item = Case> {
    kinds.iter().flat_map(|&persistence| {
        [(true, true, 3), (true, false, 1), (false, true, 1), (false, false, 2)].map(
            |(has_expired_keys, is_primary_first, starts)| Case {
                persistence,
                has_expired_keys,
                is_primary_first,
                starts,
            },
        )
    })
}

impl Case {
    fn builder(self) -> Builder {
        println!("{self:?}");
        Builder::ours().config(match self.persistence {
            Cache => "appendonly no",
            Snapshot => "save 3600 1",
            Aof => "appendonly yes; appendfsync always",
        })
    }

    /// `servers` are one shard, with the primary first.
    fn run(self, servers: &mut [Server]) {
        let (primary, replicas) = servers.split_first_mut().unwrap();
        let mut client = primary.connect();
        client.expect("DEBUG SET-ACTIVE-EXPIRE 0", "OK");
        let ttl_ms = if self.has_expired_keys { 1 } else { 3_600_000 };
        client.run_all(&Vec::from_fn(200, |n| format!("SET {{key}}{n} session PX {ttl_ms}"))).unwrap();
        client.expect("SET key old", "OK");
        let mut old_files = Vec::new();
        match self.persistence {
            Cache => {
                replicas.iter_mut().for_each(Server::kill_and_restart);
                replicas.iter().for_each(Server::wait_for_sync);
            }
            Snapshot => client.expect("SAVE", "OK"),
            Aof => {
                let paths = fs::read_dir(primary.file("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
                old_files.extend(paths.filter_map(|path| Some((fs::read(&path).ok()?, path))));
            }
        }
        client.expect("SET key new", "OK");
        assert_eq!(client.run(&format!("WAIT {} 0", replicas.len())).integer(), replicas.len() as i64);

        // A crash would cause an early failover.
        primary.signal("STOP");
        replicas.iter_mut().for_each(|replica| self.stop(replica));
        primary.kill();
        if self.persistence == Snapshot {
            let paths = fs::read_dir(primary.folder()).unwrap().map(|entry| entry.unwrap().path());
            paths.filter(|path| path.to_string_lossy().contains(".log-")).for_each(|log| fs::remove_file(log).unwrap());
        }
        old_files.into_iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
        if !self.is_primary_first {
            replicas.iter_mut().for_each(Server::boot);
        }
        primary.boot();
        for _ in 1..self.starts {
            self.stop(primary);
            primary.boot();
        }
        if self.is_primary_first {
            replicas.iter_mut().for_each(Server::boot);
        }

        let leader = wait::until_some("a primary that the others follow", || {
            let mut unlinked = servers.iter().filter(|it| it.info("master_link_status") != "up");
            let serves = |it: &&Server| it.info("role") == "master" && it.info("serving_state") == "open";
            unlinked.next().filter(|_| unlinked.next().is_none()).filter(serves)
        });
        let expected = (self.persistence != Cache).then_some(&b"new"[..]);
        assert_eq!(leader.run("GETSET key newest").bytes(), expected, "{self:?}");
    }

    fn stop(self, server: &mut Server) {
        match self.persistence {
            Snapshot => assert!(server.shut_down("NOW").success()),
            Cache | Aof => server.kill(),
        }
    }
}

#[test]
fn under_sentinel() {
    for case in cases(&[Snapshot, Aof, Cache]) {
        case.run(&mut case.builder().group(1, 3).servers);
    }
}

#[test]
fn in_a_cluster() {
    for case in cases(&[Snapshot, Aof, Cache]) {
        let mut cluster = case.builder().cluster(3, 1);
        let primary = cluster.owner("key");
        cluster.nodes.swap(0, primary);
        let replica = cluster.replica_of(&cluster.nodes[0]);
        cluster.nodes.swap(1, replica);
        case.run(&mut cluster.nodes[..2]);
    }
}

#[test]
fn in_a_group() {
    for case in cases(&[Aof]) {
        let mut group = case.builder().members(3);
        let primary = group.primary();
        group.servers.swap(0, primary);
        case.run(&mut group.servers);
    }
}
