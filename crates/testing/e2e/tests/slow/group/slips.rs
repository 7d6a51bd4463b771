//! A slip in any directive of the production guide's file either stops `rubellite restart` while the group serves and is backed
//! up, or does no harm.

use std::fs;

use e2e::{Output, Program, Server, ports, wait};
use tempfile::TempDir;

use super::deployment::file_under;

/// A directive, a part of its line, what is typed instead, and the word that a refusal must have.
const SLIPS: &[(&str, &str, &str, &str)] = &[
    ("group", "db3:6379", "db3:6397", "group"),
    ("member-password", "PASSWORD", "PASWORD", "member-password"),
    ("user", "default", "defualt", "user"),
    ("maxmemory", "4gb", "4mb", "maxmemory"),
    ("archive-url", "backups", "backup", "archive-url"),
    ("port", "0", "6379", "port"),
    ("tls-port", "6379", "6397", "tls-port"),
    ("tls-replication", "yes", "no", "tls-replication"),
    ("tls-auth-clients", "no", "optional", "tls-auth-clients"),
    ("tls-ca-cert-file", "ca.crt", "old/ca.crt", "cert"),
    ("tls-cert-file", "node.crt", "ca.crt", "cert"),
    ("tls-key-file", "node.key", "old/127.0.0.1/node.key", "key"),
    ("tls-auto-reload-interval", "10", "100", "tls-auto-reload-interval"),
    ("metrics-port", "9121", "6379", "metrics-port"),
    ("metrics-bind", "*", "192.0.2.1", "metrics"),
];

/// The guide's group on loopback.
struct Group {
    servers: Vec<Server>,
    /// By member, what stands for the ports 6397 and 9121.
    spare_ports: [[u16; 2]; 3],
    home: TempDir,
}

impl Group {
    fn start(text: &str) -> Group {
        let servers = (0..3).map(|_| Server::prepare_member_file("rubellite.conf", "")).collect();
        let spare_ports = [(); 3].map(|()| [ports::claim_member_row(1), ports::claim()]);
        let mut group = Group { servers, spare_ports, home: tempfile::tempdir().unwrap() };
        // The second CA is a former one.
        for directory in ["tls", "tls/127.0.0.1/old"] {
            group.run(&format!("certificates {directory} 127.0.0.1")).success();
        }
        fs::write(group.home.path().join("backup"), "no bucket").unwrap();
        group.push(text, text);
        group.servers.iter_mut().for_each(Server::boot);
        group.run("group wait").success();
        group.run("cli -e SETRANGE large 6000000 x").success();
        // Zeros would take no memory after a restart.
        group.run("cli -e BITOP NOT large large").success();
        group
    }

    fn push(&self, profile: &str, text: &str) {
        let home = self.home.path().display();
        let local = |text: &str, at: usize| {
            let [other, metrics] = self.spare_ports[at];
            let word = |word: &str| match word {
                "db1:6379" => self.servers[0].address().to_string(),
                "db2:6379" => self.servers[1].address().to_string(),
                "db3:6379" => self.servers[2].address().to_string(),
                "db3:6397" => format!("127.0.0.1:{}", self.spare_ports[2][0]),
                "6379" => self.servers[at].port().to_string(),
                "6397" => other.to_string(),
                "9121" => metrics.to_string(),
                "*" => "127.0.0.1".to_owned(),
                _ => word
                    .replace("s3://", &format!("file://{home}/"))
                    .replace("/etc/rubellite", &format!("{home}/tls/127.0.0.1")),
            };
            let lines = text.lines().map(|line| Vec::from_iter(line.split(' ').map(word)).join(" ") + "\n");
            String::from_iter(lines) + "bind 127.0.0.1\n"
        };
        fs::write(self.home.path().join("rubellite.conf"), local(profile, 0)).unwrap();
        (0..3).for_each(|at| fs::write(self.servers[at].file("rubellite.conf"), local(text, at)).unwrap());
    }

    fn run(&self, words: &str) -> Output {
        let (mut command, profile) = (Program::ours().by_own_name(), self.home.path().join("rubellite.conf"));
        command.args(words.split(' ')).env("RUBELLITE_CONFIG", profile).current_dir(&self.home);
        Output::of(command)
    }

    fn starts(&self) -> Vec<usize> {
        self.servers.iter().map(|it| it.log().matches("requested shutdown").count()).collect()
    }
}

#[test]
fn a_slip_in_any_directive_of_the_guide_leaves_the_group_serving() {
    let text = file_under("Write the configuration");
    let (mut group, mut unnamed) = (Group::start(&text), Vec::new());
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (name, value) = line.split_once(' ').unwrap();
        let (_, right, wrong, word) = SLIPS.iter().find(|slip| slip.0 == name).expect("a slip for each directive");
        assert!(value.contains(right), "{line}");
        let slipped = text.replace(&format!("{line}\n"), &format!("{name} {}\n", value.replacen(right, wrong, 1)));
        // With a wrong password in the profile, no task begins.
        group.push(if name == "member-password" { &text } else { &slipped }, &slipped);
        let (before, output) = (group.starts(), group.run("restart --apply --within 30"));
        println!("{name}: {}\n{}", output.status, output.stderr);
        if output.status.success() {
            group.run("status").success();
        } else {
            assert_eq!(output.status.code(), Some(1), "{name}: {output:?}");
            unnamed.extend((!output.stderr.contains(word)).then_some(output.stderr));
        }

        group.push(&text, &text);
        for command in ["cli -e SET probe 1", "cli -e ARCHIVE FLUSH"] {
            group.run(command).success();
        }
        let restarted = Vec::from_iter((0..3).filter(|at| group.starts()[*at] != before[*at]));
        assert!(output.status.success() || restarted.len() <= 1, "{name}: {restarted:?}");
        // What the tool cannot reach needs --service.
        for at in restarted.iter().filter(|_| !output.status.success()) {
            if !group.run(&format!("cli -e -p {} PING", group.servers[*at].port())).status.success() {
                group.servers[*at].kill_and_restart();
            }
        }
        if !restarted.is_empty() {
            group.run("restart --apply --within 60").success();
        }
        wait::until("a healthy group", || group.run("status").status.success());
    }
    assert!(unnamed.is_empty(), "these name no setting: {unnamed:#?}");
}
