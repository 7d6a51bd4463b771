//! The manual, typed as it is printed: every block of commands in README.md and `docs/guide/` runs when it is pasted whole.
//!
//! Each page has a machine of its own (a network namespace, so the ports are those that are printed), an empty folder, the
//! programs on `PATH`, and a server with some data on port 6379. Its blocks run one after the other in one shell; a command that
//! fails ends it. A block must print the output that the page shows for it. `RUBELLITE_PAGE=json.md` runs one page.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use e2e::Program;
use e2e::page::{Block, blocks};

/// What stands before the first block: the server that a page talks about.
const PROLOGUE: &str = "\
ip link set lo up
redis-server --port 6379 --appendonly yes --repl-diskless-sync-delay 0 --daemonize yes --logfile server.log
until redis-cli PING 2>&1 | grep -q PONG; do sleep 0.05; done
redis-cli MSET greeting hello app:1 one >/dev/null
";

/// Each block prints to a file of its own, which stands for the terminal. Replies that go to a pipe stay raw.
const TERMINAL: &str = r#"
redis-cli() {
  if [ /dev/stdout -ef "$TERMINAL_FILE" ]; then FAKETTY=1 command redis-cli "$@"; else command redis-cli "$@"; fi
}
"#;

/// Runs the blocks of a page, and returns its faults.
fn run(page: &str) -> Vec<String> {
    let blocks: Vec<Block> = blocks(page).into_iter().filter(|block| block.is_command && !block.is_excluded).collect();
    if blocks.is_empty() {
        return Vec::new();
    }
    let folder = tempfile::tempdir().expect("a folder for the page");
    let outputs = tempfile::tempdir().expect("a directory for the outputs");
    let file = |block: &Block| outputs.path().join(block.line.to_string());
    let mut script =
        format!("set -e -o pipefail\npython3() {{ command {} \"$@\"; }}\n{PROLOGUE}{TERMINAL}", e2e::python());
    for block in &blocks {
        let file = file(block);
        script.push_str(&format!("TERMINAL_FILE='{}'; exec >\"$TERMINAL_FILE\"\n{}", file.display(), block.text));
    }
    let path = std::env::join_paths(
        std::iter::once(Program::ours().folder().to_path_buf())
            .chain(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())),
    )
    .expect("folders of programs");
    let output = Command::new("timeout")
        // The pages wait in `until` loops, which never end if a step before them did nothing.
        .args(["--signal=KILL", "900", "unshare"])
        .args(["--map-root-user", "--net", "--pid", "--mount-proc", "--fork", "--kill-child", "bash", "-c", &script])
        .current_dir(folder.path())
        .env("PATH", path)
        .env("TERM", "dumb")
        .stdin(Stdio::null())
        .output()
        .expect("timeout, from coreutils");
    let (mut faults, mut last_line) = (Vec::new(), 0);
    for block in &blocks {
        let Ok(printed) = std::fs::read(file(block)) else { break };
        let printed = String::from_utf8_lossy(&printed);
        println!("--- line {}\n{printed}", block.line);
        if !block.agrees_with(&printed) {
            faults.push(format!("{}: the page shows\n{}but the block printed\n{printed}", block.line, block.output));
        }
        last_line = block.line;
    }
    if !output.status.success() {
        faults.push(format!("{last_line}: {}\n{}", output.status, String::from_utf8_lossy(&output.stderr)));
    }
    faults
}

fn require_namespaces() {
    let possible = ["--map-root-user", "--net", "--pid", "--mount-proc", "--fork", "ip", "link", "set", "lo", "up"];
    if !Command::new("unshare").args(possible).output().is_ok_and(|output| output.status.success()) {
        e2e::require::missing("user and network namespaces");
    }
}

#[test]
fn every_block_of_the_manual_runs_as_it_is_printed() {
    require_namespaces();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let guide = std::fs::read_dir(root.join("docs/guide")).expect("the guide");
    let mut pages: Vec<PathBuf> = guide.map(|page| page.expect("a page").path()).collect();
    pages.push(root.join("README.md"));
    // The areas `kubernetes` and `group` run these pages.
    let elsewhere = ["kubernetes.md", "production.md", "operate.md", "cluster.md"];
    pages.retain(|page| !elsewhere.iter().any(|name| page.ends_with(name)));
    if let Some(name) = std::env::var_os("RUBELLITE_PAGE") {
        pages.retain(|page| page.ends_with(&name));
    }
    assert!(!pages.is_empty(), "RUBELLITE_PAGE names no page that this test runs");
    pages.sort();
    let (mut faults, mut commands) = (Vec::new(), 0);
    for page in &pages {
        let name = page.strip_prefix(&root).expect("a page of the checkout").display();
        let text = std::fs::read_to_string(page).expect("a page");
        println!("=== {name}");
        commands += blocks(&text).iter().filter(|block| block.is_command && !block.is_excluded).count();
        faults.extend(run(&text).iter().map(|fault| format!("{name}:{fault}")));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(commands >= pages.len(), "only {commands} blocks were found: has their mark changed?");
}

#[test]
fn a_wrong_output_or_a_failed_command_is_a_fault() {
    require_namespaces();
    let vary = "<!-- numbers vary -->\n";
    let cases = [
        ("redis-cli GET greeting", "", "\"hello\"", true),
        ("redis-cli GET greeting", "", "hello", false),
        ("redis-cli GET greeting | cat", "", "hello", true),
        ("redis-cli DBSIZE", "", "(integer) 31", false),
        ("redis-cli DBSIZE", vary, "(integer) 31", true),
        ("redis-cli DBSIZE", vary, "(double) 2", false),
        ("echo 10.0.0.1 up", vary, "10.0.0.2 and up", false),
        ("echo one two three", "", "one ... three", true),
        ("echo one two three", "", "one ... two", false),
        ("seq 4", "", "1\n...\n4\n...", true),
        ("seq 4", "", "1\n4", false),
        ("seq 4", "", "1\n2", false),
        ("seq 4", "", "...\n3\n...\n2\n...", false),
        ("echo 1; false", "", "1", false),
    ];
    let (mut page, mut expected) = (String::new(), Vec::new());
    for (command, mark, shown, is_right) in cases {
        if !is_right {
            expected.push((page.lines().count() + 1).to_string());
        }
        page.push_str(&format!("```sh\n{command}\n```\n\n{mark}```text\n{shown}\n```\n"));
    }
    let faults = run(&page);
    let lines: Vec<&str> = faults.iter().filter_map(|fault| fault.split(':').next()).collect();
    assert_eq!(lines, expected, "{faults:#?}");
}
