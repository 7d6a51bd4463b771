//! Runs scripts on a server's host, through the command of `--shell`.
//!
//! The script goes to the shell's standard input as one compound command, so a part of it never runs. Its own input follows
//! only after it has begun, because a shell reads ahead.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{ChildStdin, ChildStdout, Stdio};
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use client::Address;
use inspect::text::quote;

use crate::error::Result;
use crate::upgrade::command::Hook;

const READY: &str = "rubellite-ready";
/// For every script. `owner` prints a file's `uid:gid`, and `refuse` ends a rehearsal with its reason as the output.
const FUNCTIONS: &str = r#"
    owner() { set -- $(ls -ndL "$1"); echo "$3:$4"; }
    refuse() { echo "$1"; exit 0; }"#;
/// The beginning of a replacement of `$file` by `$next`.
const NEXT: &str = r#"
    test ! -L "$file" || file=$(readlink -f "$file")
    next=$(dirname "$file")/.rubellite-$$
    trap 'rm -f "$next" "$next.link"' EXIT"#;

pub struct Shell {
    pub hook: Hook,
    pub within: Duration,
}

impl Shell {
    /// Returns what the script has printed. It fails at the first command that fails.
    pub fn run(&self, at: &Address, script: &str) -> Result<Vec<u8>> {
        self.feed(at, script, io::empty())
    }

    /// Empty if the file does not exist.
    pub fn read(&self, at: &Address, path: &str) -> Result<Vec<u8>> {
        self.run(at, &format!("file={}; test ! -e \"$file\" || cat \"$file\"", quote(path)))
    }

    pub fn write(&self, at: &Address, path: &str, bytes: Vec<u8>) -> Result<()> {
        self.upload(at, path, bytes.len() as u64, io::Cursor::new(bytes))
    }

    /// Replaces a file atomically and durably. It keeps its owner and mode, and a new one is private.
    pub fn upload(&self, at: &Address, path: &str, len: u64, source: impl Read + Send + 'static) -> Result<()> {
        // `cp -p` succeeds even if it cannot keep the owner.
        let script = r#"
            if test -e "$file"; then cp -p "$file" "$next"; user=$(owner "$file"); else user=; fi
            cat >"$next"
            test $(wc -c <"$next") -eq $len
            test -z "$user" || test "$(owner "$next")" = "$user" || { echo "$file would lose its owner" >&2; exit 1; }
            sync "$next"; mv "$next" "$file"; sync "$(dirname "$file")""#;
        self.feed(at, &format!("file={} len={len}{NEXT}{script}", quote(path)), source).map(drop)
    }

    /// Tries the operations of [`Self::upload`] on a copy of an existing file. Returns why they would fail.
    pub fn rehearse(&self, at: &Address, path: &str) -> Result<Option<String>> {
        // A mount point can be neither replaced nor linked. The link of the copy shows that the file system has links.
        let script = r#"
            test -w "$file" && test -w "$(dirname "$file")" || refuse "it or its directory is read-only"
            cp -p "$file" "$next" || refuse "it cannot be copied"
            test "$(owner "$next")" = "$(owner "$file")" || refuse "this user may not keep its owner, $(owner "$file")"
            ln "$next" "$next.link" 2>/dev/null || exit 0
            rm "$next.link"; ln "$file" "$next.link" 2>/dev/null || refuse "it is a mount point""#;
        let reason = self.run(at, &format!("file={}{NEXT}{script}", quote(path)))?;
        Ok(Some(String::from_utf8_lossy(&reason).trim().to_owned()).filter(|reason| !reason.is_empty()))
    }

    fn feed(&self, at: &Address, script: &str, input: impl Read + Send + 'static) -> Result<Vec<u8>> {
        let script = format!("{{\nset -e; umask 077; echo {READY}{FUNCTIONS}\n{script}\nexit\n}}\n");
        let mut child = self.hook.spawn(at, |command| command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let pipes = child.stdin.take().zip(child.stdout.take()).expect("both are piped");
        let (sent, progress) = mpsc::channel();
        let exchange = std::thread::spawn(move || exchange(pipes, &script, input, &sent));
        self.hook.wait(child, at, self.within, || progress.try_iter().count() > 0)?;
        exchange.join().expect("the thread does not panic").map_err(|cause| self.hook.cannot_run(cause))
    }
}

fn exchange(
    pipes: (ChildStdin, ChildStdout),
    script: &str,
    mut input: impl Read,
    sent: &Sender<()>,
) -> io::Result<Vec<u8>> {
    let (mut stdin, mut stdout) = (pipes.0, BufReader::new(pipes.1));
    // A login script may print other lines first.
    let has_begun = stdin.write_all(script.as_bytes()).is_ok()
        && stdout.by_ref().split(b'\n').map_while(io::Result::ok).any(|line| line.ends_with(READY.as_bytes()));
    if !has_begun {
        return Err(io::Error::other("it must start a shell that reads its standard input"));
    }
    while io::copy(&mut input.by_ref().take(1 << 18), &mut stdin)? > 0 {
        let _ = sent.send(());
    }
    drop(stdin);
    let mut output = Vec::new();
    stdout.read_to_end(&mut output).map(|_| output)
}
