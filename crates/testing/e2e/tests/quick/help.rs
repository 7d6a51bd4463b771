//! The examples in `--help` run as printed, and every program names itself correctly.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};

use e2e::{Output, Program, Server, wait};

fn shell(line: &str, directory: &Path) -> Command {
    let path = format!("{}:{}", Program::ours().folder().display(), std::env::var("PATH").unwrap_or_default());
    let mut command = Command::new("sh");
    command.args(["-ec", line]).env("PATH", path).current_dir(directory).stdin(Stdio::null());
    command
}

fn printed(line: &str) -> String {
    Output::of(shell(line, Path::new("/"))).stdout
}

/// The programs that the help lists.
fn programs() -> Vec<String> {
    let usage = printed("rubellite help");
    let programs = usage.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    assert!(programs.clone().any(|program| program == "check-rdb"), "{usage}");
    programs.map(str::to_owned).collect()
}

/// The indented lines after "Examples:". Each one must start the program the way the user did.
fn examples(command: &str) -> Vec<String> {
    let help = printed(&format!("{command} --help"));
    let (_, rest) = help.split_once("Examples:\n").expect("an examples section");
    let lines: Vec<String> =
        rest.lines().filter(|line| line.starts_with("  ")).map(|line| line.trim().to_owned()).collect();
    assert!(!lines.is_empty() && lines.iter().all(|line| line.contains(command)), "{help}");
    lines
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn server_examples_start_a_server() {
    let primary = Server::start(&[]);
    for command in ["rubellite server", "rubellite sentinel", "redis-server"] {
        for example in examples(command) {
            // Supplies a free port and a directory in place of the example's own.
            let slot = Server::prepare(&Program::ours(), &[]);
            let port = slot.port().to_string();
            let mut line = example.replace("7777", "PORT").replace("26380", "PORT");
            line = line.replace("8888", &primary.port().to_string()).replace("PORT", &port);
            if let Some(file) = example.split(' ').find(|word| word.ends_with(".conf")) {
                fs::write(slot.file("example.conf"), format!("port {port}\n")).unwrap();
                line = line.replace(file, "example.conf");
            } else if !line.contains("--port") {
                line += &format!(" --port {port}");
            }
            let mut child = shell(&line, slot.folder()).stdout(Stdio::null()).spawn().unwrap();
            wait::until(&line, || {
                assert_eq!(child.try_wait().unwrap(), None, "{line}");
                TcpStream::connect(slot.address()).is_ok() && slot.cli(&["PING"]).stdout == "PONG\n"
            });
            slot.cli(&["SHUTDOWN", "NOSAVE"]);
            assert!(child.wait().unwrap().success(), "{line}");
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn client_examples_succeed() {
    let server = Server::start(&[]);
    fs::write(server.file("some.file"), "value").unwrap();
    fs::write(server.file("script.lua"), "return KEYS[1]").unwrap();
    server.run("SET a 1");
    for command in ["rubellite cli", "rubellite benchmark"] {
        for example in examples(command) {
            let is_counted = command.ends_with("benchmark") && !example.contains("--duration");
            let options = if command.ends_with("cli") {
                "-e"
            } else if is_counted {
                "-n 100"
            } else {
                ""
            };
            let line = example.replace(command, &format!("{command} -p {} {options}", server.port()));
            let shorter =
                [("-r -1 -i 1", "-r 1"), ("-n 1000000 ", ""), ("-n 10000 ", ""), ("--duration 10", "--duration 1")];
            let line = shorter.iter().fold(line, |line, (long, short)| line.replace(long, short));
            let output = Output::of(shell(&line, server.folder()));
            assert!(output.status.success(), "{line}: {}{}", output.stdout, output.stderr);
        }
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn every_program_prints_its_subcommand_and_the_version() {
    let version = printed("rubellite --version");
    let version = version.trim().strip_prefix("rubellite ").expect("the name, then the version");
    for program in programs() {
        let help = printed(&format!("rubellite {program} --help"));
        assert!(help.contains(&format!("Usage: rubellite {program}")), "{help}");
        let line = printed(&format!("rubellite {program} --version")).to_lowercase();
        assert!(line.contains("rubellite") && line.contains(version), "{program}: {line}");
    }
}

#[test]
fn every_program_has_help_and_refuses_an_unknown_flag() {
    let directory = tempfile::tempdir().unwrap();
    let run = |words: &str| Output::of(shell(&format!("rubellite {words}"), directory.path()));
    for program in programs() {
        let help = run(&format!("help {program}")).success();
        assert!(help.contains(&format!("Usage: rubellite {program}")), "{help}");
        let refused = run(&format!("{program} --no-such-flag"));
        let with_two = [
            "adopt",
            "upgrade",
            "group",
            "restart",
            "wait",
            "rotate-password",
            "cluster",
            "move",
            "compare",
            "doctor",
            "top",
        ];
        let code = if with_two.contains(&&*program) { 2 } else { 1 };
        assert_eq!(refused.status.code(), Some(code), "{program}: {refused:?}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0, "{program} has left a file");
    }
    assert_eq!(run("version").success(), printed("rubellite --version"));
    assert!(run("stauts").stderr.contains("Did you mean `rubellite status`?"));
    assert!(run("up group --port 7000").stderr.contains("did you mean --base-port?"));
    assert!(run("status ./").stderr.contains("there is no topology in"));
    assert!(run("help nonsense").stderr.starts_with("Unknown program \"nonsense\""));
    for program in ["server", "sentinel", "proxy"] {
        assert!(run(&format!("{program} missing.conf --help")).success().starts_with("Usage: "), "{program}");
    }
    assert!(run("proxy --read-from=nowhere").stderr.contains("read-from \"nowhere\""));
}

#[test]
fn the_client_says_valkey_only_under_that_name() {
    for words in ["-s missing PING", "--cluster help", "--version", "--help"] {
        let [own, valkey] = ["rubellite cli", "valkey-cli"].map(|name| printed(&format!("{name} {words} 2>&1")));
        assert!(!own.is_empty() && !own.to_lowercase().contains("valkey"), "{own}");
        assert!(valkey.to_lowercase().contains("valkey") || words == "--cluster help", "{valkey}");
    }
}

#[test]
fn the_first_module_command_is_logged() {
    let server = Server::start(&[]);
    for command in ["NOSUCH.SET", "FT", "ft.nosuch", "GRAPH.QUERY"] {
        let reply = server.cli(&[command, "k"]).stdout;
        assert_eq!(reply.trim_end(), format!("ERR unknown command '{command}', with args beginning with: 'k'"));
    }
    server.wait_for_log("called a FT.* command");
    assert_eq!(server.log().matches("That command is not supported").count(), 1);
}
