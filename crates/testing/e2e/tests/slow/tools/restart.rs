//! `rubellite restart` and `rubellite upgrade` without a hook. Each is killed at each of its steps and run again, under writes.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Command;
use std::time::Duration;

use e2e::load::{Discovery, Endpoint, Job, Load, keys};
use e2e::{Builder, Output, Program, Server, members, wait};

use super::upgrade::Programs;

const REQUESTED: &str = "requested shutdown";

/// Servers that run an older build, from a path to which ours can be installed.
struct Deployment {
    servers: Vec<Server>,
    endpoint: Endpoint,
    programs: Programs,
}

impl Deployment {
    fn builder(programs: &Programs) -> Builder {
        Builder::of(&Program::named_by(&programs.older)).config_file().config("threads 1").shared("secret")
    }

    fn group() -> Deployment {
        let programs = Programs::find().unwrap();
        let servers = Deployment::builder(&programs).members(3).servers;
        let endpoint = Endpoint::ports(Discovery::Servers, servers.iter().map(|it| members::front(it).port()));
        Deployment { servers, endpoint, programs }
    }

    fn cluster() -> Deployment {
        let programs = Programs::find().unwrap();
        let servers = Deployment::builder(&programs).config("cluster shop").nodes(9);
        let line = |line: &[Server]| String::from_iter(line.iter().map(|it| format!("{} ", it.address()))) + "\n";
        fs::write(programs.topology.folder.path().join("shards"), String::from_iter(servers.chunks(3).map(line)))
            .unwrap();
        let it = Deployment { endpoint: Endpoint::servers(&servers), servers, programs };
        Output::of(it.command("cluster shards --apply")).success();
        it.servers.iter().for_each(|node| node.wait_for_info("durability_copies", "3"));
        it
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Program::ours().by_own_name();
        command.args(words.replace("SERVER", &self.servers[0].address().to_string()).split(' '));
        command.args(["--user", "_member", "--within", "120"]).env("REDISCLI_AUTH", "secret");
        command.current_dir(&self.programs.topology.folder);
        command
    }

    fn install(&self) {
        fs::remove_file(&self.programs.older).unwrap();
        std::os::unix::fs::symlink(&self.programs.ours, &self.programs.older).unwrap();
    }

    fn all(&self, field: &str) -> Vec<String> {
        self.servers.iter().map(|server| server.info(field)).collect()
    }

    fn append_to_file(&self, at: usize, line: &str) -> String {
        let text = fs::read_to_string(self.servers[at].file("server.conf")).unwrap();
        fs::write(self.servers[at].file("server.conf"), format!("{text}{line}\n")).unwrap();
        text
    }

    #[track_caller]
    fn assert_blocked(&self, words: &str, text: &str) {
        let (before, output) = (self.all("run_id"), Output::of(self.command(words)));
        assert!(output.status.code() == Some(1) && output.stderr.contains(text), "{output:?}");
        assert_eq!(self.all("run_id"), before);
    }

    /// Kills the tool as each step begins, and again once a server has accepted its restart. Steps on servers after the
    /// first `count` are spared.
    fn kill_at_each_step(&self, words: &str, count: usize) {
        let job = Job { pause: Duration::from_millis(20), ..Job::append(keys("key", 10)) };
        let (mut load, mut passed) = (Load::start(self.endpoint.clone(), [job]), BTreeSet::<(String, &str)>::new());
        let (pids, requests) =
            (self.all("process_id"), || self.servers.iter().map(|it| it.log().matches(REQUESTED).count()).sum());
        loop {
            let ((output, writer), mut command) = (std::io::pipe().unwrap(), self.command(words));
            let mut child = command.stderr(writer.try_clone().unwrap()).stdout(writer).spawn().unwrap();
            drop(command);
            let (mut lines, mut text) = (BufReader::new(output).lines().map(Result::unwrap), String::new());
            let fatal = lines.find(|line| {
                let (before, is_restart): (usize, _) = (requests(), line.starts_with("restart "));
                text += &format!("{line}\n");
                if self.servers[count..].iter().any(|it| line.split(' ').any(|word| word == it.address().to_string())) {
                    return false;
                }
                let is_step = is_restart || line.starts_with("fail over") || line.starts_with("wait until");
                if is_step && passed.insert((line.clone(), "begun")) {
                    return true;
                }
                let kills = is_restart && passed.insert((line.clone(), "accepted"));
                wait::until("the request", || !kills || requests() > before);
                kills
            });
            if fatal.is_some() {
                child.kill().unwrap();
            }
            text.extend(lines);
            if child.wait().unwrap().success() && fatal.is_none() {
                break;
            }
            assert!(fatal.is_some() && !text.contains("secret"), "{text}");
            // An upgrade keeps no record, and begins only with healthy servers.
            let has_plan =
                || !words.starts_with("upgrade") || Output::of(self.command("upgrade SERVER")).status.success();
            wait::until("healthy servers", has_plan);
        }
        load.finish();
        println!("{words} was killed {} times", passed.len());
        assert_eq!(self.all("process_id"), pids);
        let kills = |start: &str| passed.iter().filter(|(step, _)| step.starts_with(start)).count();
        assert!(kills("restart ") == 2 * count && kills("fail over") > 0, "{passed:?}");
    }

    fn restart(&self, words: &str) {
        let last = self.servers.len() - 1;
        let text = self.append_to_file(last, "maxclient 5");
        self.assert_blocked(words, &format!("{} cannot restart: line", self.servers[last].address()));
        fs::write(self.servers[last].file("server.conf"), text).unwrap();
        (0..=last).for_each(|at| drop(self.append_to_file(at, "tcp-backlog 77")));
        // Each run restarts every server, so in a cluster one shard stands for all.
        self.kill_at_each_step(words, 3);
        self.servers.iter().for_each(|it| assert_eq!(it.run("CONFIG GET tcp-backlog").field("tcp-backlog"), "77"));
    }

    fn upgrade(&self) {
        let older = self.servers[0].info("redis_build_id");
        self.assert_blocked("upgrade SERVER --apply", "Install that at the path");
        self.install();
        self.kill_at_each_step("upgrade SERVER --apply", self.servers.len());
        assert!(!self.all("redis_build_id").contains(&older));
    }
}

#[test]
fn the_restart_of_a_group_resumes() {
    Deployment::group().restart("group restart SERVER --apply");
}

#[test]
fn the_restart_of_a_cluster_resumes() {
    Deployment::cluster().restart("restart SERVER --apply");
}

#[test]
fn the_upgrade_of_a_group_resumes() {
    Deployment::group().upgrade();
}

#[test]
fn the_upgrade_of_a_cluster_resumes() {
    Deployment::cluster().upgrade();
}

#[test]
fn a_hook_is_not_run_if_the_new_release_refuses_a_file() {
    let group = Deployment::group();
    group.append_to_file(0, "maxclient 5");
    // The hook may still install a release that knows the directive.
    group.assert_blocked("upgrade SERVER --apply --restart false", "--restart has failed");
    group.assert_blocked("restart SERVER --apply --service false", "cannot restart: line");
    group.install();
    group.assert_blocked("upgrade SERVER --apply --restart false", "cannot restart: line");
}

#[test]
fn a_hook_restarts_a_replica_whose_file_lacks_its_primary() {
    let programs = Programs::find().unwrap();
    let servers = Vec::from_fn(2, |_| Deployment::builder(&programs).config("save 3600 1").server());
    servers[1].follow(servers[0].port());
    let pair = Deployment { endpoint: Endpoint::servers(&servers), servers, programs };
    pair.install();
    pair.assert_blocked("upgrade SERVER --apply", "replicaof is missing");
    pair.assert_blocked("upgrade SERVER --apply --restart false", "--restart has failed");
}

#[test]
fn an_upgrade_stops_at_a_worse_replica_and_a_rerun_restarts_it() {
    let group = Deployment::group();
    group.install();
    let (older, texts) =
        (group.all("redis_build_id"), [0, 1, 2].map(|at| group.append_to_file(at, "min-replicas-to-write 3")));
    let upgraded = || group.all("redis_build_id").iter().filter(|id| !older.contains(id)).count();
    let output = Output::of(group.command("upgrade SERVER --apply"));
    assert!(
        output.status.code() == Some(1) && output.stderr.contains("min-replicas-to-write") && upgraded() == 1,
        "{output:?}"
    );
    group.servers.iter().zip(texts).for_each(|(server, text)| fs::write(server.file("server.conf"), text).unwrap());
    Output::of(group.command("upgrade SERVER --apply")).success();
    assert_eq!(upgraded(), 3);
    for server in &group.servers {
        assert_eq!(server.run("CONFIG GET min-replicas-to-write").field("min-replicas-to-write"), "0");
    }
}

#[test]
fn a_server_that_refuses_its_restart_stops_the_roll() {
    let programs = Programs::find().unwrap();
    let servers = vec![Deployment::builder(&programs).config("save 3600 1").server()];
    let single = Deployment { endpoint: Endpoint::servers(&servers), servers, programs };
    single.install();
    fs::create_dir(single.servers[0].file("dump.rdb")).unwrap();
    single.assert_blocked("upgrade SERVER --apply", "Errors trying to SHUTDOWN");
}

#[test]
fn servers_without_config_and_separate_sentinels_need_a_hook() {
    let programs = Programs::find().unwrap();
    let older = Program::named_by(&programs.older);
    let renamed = || Builder::of(&older).config_file().config("appendonly yes; rename-command CONFIG hidden");
    let (members, single) = (renamed().members(3), renamed().server());
    let watched = Builder::ours().config_file().sentinel_programs(&[older]).group(1, 1);
    for (task, server, option, text) in [
        ("restart", &members.servers[0], "--service", "lacks CONFIG CHECK"),
        ("upgrade", &single, "--restart", "lacks CONFIG CHECK"),
        ("upgrade", &watched.sentinels[0], "--restart", "is a Sentinel"),
    ] {
        let run = |flags: &[&str]| {
            let mut command = Program::ours().by_own_name();
            command.args([task, &server.address().to_string()]).args(flags).current_dir(&programs.topology.folder);
            Output::of(command)
        };
        let plan = wait::until_some("a plan", || Some(run(&[])).filter(|plan| plan.status.success())).stdout;
        let refusal = run(&["--apply"]);
        assert_eq!(refusal.status.code(), Some(1), "{refusal:?}");
        assert!([plan, refusal.stderr].iter().all(|it| it.contains(option) && it.contains(text)));
    }
    let mut all = members.servers.iter().chain([&single]).chain(&watched.sentinels);
    assert!(all.all(|server| !server.log().contains(REQUESTED)));
    assert!(watched.sentinels[0].run("SHUTDOWN RESTART").to_string().contains("cannot restart itself"));
}
