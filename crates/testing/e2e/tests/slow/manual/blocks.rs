//! The manual, typed as it is printed: every block of commands in README.md and `docs/guide/` runs when it is pasted whole.
//!
//! Each page has a machine of its own (a network namespace, so the ports are those that are printed), an empty folder, the
//! programs on `PATH`, and a server with some data on port 6379. Its blocks run one after the other in one shell; a command that
//! fails ends it. Blocks behind a line `<!-- not run here: REASON -->` are left out.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use e2e::Program;

/// What stands before the first block: the server that a page talks about.
const PROLOGUE: &str = "\
ip link set lo up
redis-server --port 6379 --appendonly yes --repl-diskless-sync-delay 0 --daemonize yes --logfile server.log
until redis-cli PING 2>&1 | grep -q PONG; do sleep 0.05; done
redis-cli MSET greeting hello app:1 one >/dev/null
";

/// The blocks of commands of a page, each with the number of the line on which it begins.
fn blocks(page: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    let mut lines = page.lines().enumerate();
    let mut before = "";
    while let Some((at, line)) = lines.next() {
        if line == "```sh" {
            let text: String = lines
                .by_ref()
                .map(|(_, line)| line)
                .take_while(|line| *line != "```")
                .flat_map(|l| [l, "\n"])
                .collect();
            if !before.starts_with("<!-- not run here: ") {
                found.push((at + 1, text));
            }
        }
        before = line;
    }
    found
}

/// Runs all blocks of a page; the error is what the shell has said.
fn run(page: &Path, blocks: &[(usize, String)]) -> Result<(), String> {
    let folder = tempfile::tempdir().expect("a folder for the page");
    let mut script = format!("set -e -o pipefail\npython3() {{ command {} \"$@\"; }}\n{PROLOGUE}", e2e::python());
    for (line, block) in blocks {
        script.push_str(&format!("echo '--- line {line}'\n{block}"));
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
        .stdin(Stdio::null())
        .output()
        .expect("timeout, from coreutils");
    if output.status.success() {
        return Ok(());
    }
    let said = [output.stdout, output.stderr].concat();
    Err(format!("{}: {}\n{}", page.display(), output.status, String::from_utf8_lossy(&said)))
}

#[test]
fn every_block_of_the_manual_runs_as_it_is_printed() {
    let possible = ["--map-root-user", "--net", "--pid", "--mount-proc", "--fork", "ip", "link", "set", "lo", "up"];
    if !Command::new("unshare").args(possible).output().is_ok_and(|output| output.status.success()) {
        e2e::require::missing("user and network namespaces");
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let guide = std::fs::read_dir(root.join("docs/guide")).expect("the guide");
    let mut pages: Vec<PathBuf> = guide.map(|page| page.expect("a page").path()).collect();
    pages.push(root.join("README.md"));
    // The areas `kubernetes` and `group` run these pages.
    pages.retain(|page| !["kubernetes.md", "production.md", "cluster.md"].iter().any(|name| page.ends_with(name)));
    pages.sort();
    let mut faults = Vec::new();
    let mut ran = 0;
    for page in &pages {
        let blocks = blocks(&std::fs::read_to_string(page).expect("a page"));
        ran += blocks.len();
        if !blocks.is_empty()
            && let Err(fault) = run(page, &blocks)
        {
            faults.push(fault);
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert!(ran >= 9, "only {ran} blocks were found: has their mark changed?");
}
