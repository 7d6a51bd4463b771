//! Recorded replies and the CLI output expected for them.

use std::fmt::Write as _;
use std::io::{BufReader, Write};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

use e2e::{Program, Reply, encode, words};

use crate::support::terminal::tells_a_time;

pub const STYLES: [&str; 5] = ["raw", "no-raw", "csv", "json", "quoted-json"];

pub const PROTOCOLS: [u8; 2] = [2, 3];

pub fn fixture(name: &str) -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli")).join(name)
}

pub fn read(name: &str) -> String {
    std::fs::read_to_string(fixture(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// A command of the list.
pub struct Line {
    pub text: String,
    pub volatile: bool,
    pub of_its_connection: bool,
}

pub fn lines() -> Vec<Line> {
    let text = read("commands.txt");
    let commands = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let line = |line: &str| Line {
        text: line.trim_start_matches(['~', '@']).to_owned(),
        volatile: line.starts_with('~'),
        of_its_connection: line.starts_with('@'),
    };
    commands.map(line).collect()
}

pub fn split(line: &str) -> Vec<Vec<u8>> {
    words::split(line).unwrap_or_else(|| panic!("quotes do not match: {line}"))
}

/// Bytes as text that a diff can show: a line for each line, what is not printable as `\xHH`. A last line without an
/// end has a backslash behind it.
pub fn shown(bytes: &[u8]) -> String {
    let mut text = String::new();
    for &byte in bytes {
        match byte {
            b'\n' => text.push('\n'),
            b'\\' => text.push_str("\\\\"),
            b' '..=b'~' => text.push(char::from(byte)),
            _ => write!(text, "\\x{byte:02x}").unwrap(),
        }
    }
    if !text.is_empty() && !text.ends_with('\n') {
        text.push_str("\\\n");
    }
    text
}

/// Runs a tool to its end with these lines on its standard input.
pub fn session(program: &Program, port: u16, protocol: u8, style: &str, input: &str) -> Vec<u8> {
    let mut command = program.cli();
    command.args(["-p", &port.to_string(), &format!("-{protocol}"), &format!("--{style}")]);
    let printed = output(command, input);
    let lines = printed.split_inclusive(|byte| *byte == b'\n');
    lines.filter(|line| !tells_a_time(&String::from_utf8_lossy(line))).flatten().copied().collect()
}

pub fn output(mut command: Command, input: &str) -> Vec<u8> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let mut stdin = child.stdin.take().unwrap();
    let output = thread::scope(|scope| {
        // A tool that leaves early does not read the rest; what it printed tells why.
        scope.spawn(move || drop(stdin.write_all(input.as_bytes())));
        child.wait_with_output().unwrap()
    });
    assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{command:?}");
    output.stdout
}

/// The first line in which two texts differ, with some lines around it.
pub fn assert_same(ours: &[u8], theirs: &str, what: &str) {
    let ours = shown(ours);
    if ours == theirs {
        return;
    }
    let (left, right): (Vec<_>, Vec<_>) = (ours.lines().collect(), theirs.lines().collect());
    let at = (0..).find(|&i| left.get(i) != right.get(i)).unwrap();
    let around = |lines: &[&str]| lines[at.saturating_sub(4).min(lines.len())..(at + 3).min(lines.len())].join("\n");
    panic!("{what}: line {} differs\n--- ours\n{}\n--- theirs\n{}", at + 1, around(&left), around(&right));
}

/// A server that knows one session by heart: it answers each command with the next recorded reply, and checks that it
/// is the command which the reply was recorded for.
pub fn replay(protocol: u8) -> u16 {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    let replies: Vec<Vec<u8>> = read(&format!("resp{protocol}.replies")).lines().map(unescape).collect();
    let requests: Vec<Vec<u8>> = lines().iter().map(|line| encode(&split(&line.text))).collect();
    assert_eq!(requests.len(), replies.len(), "the recording is of another list: record it anew");
    thread::spawn(move || {
        let (socket, _) = listener.accept().unwrap();
        let mut reader = BufReader::new(socket);
        let mut at = 0;
        while let Ok(Reply::Array(words)) = Reply::read(&mut reader) {
            let words: Vec<&[u8]> = words.iter().map(|word| word.bytes().unwrap()).collect();
            let answer = match replies.get(at) {
                _ if at == 0 && words == [b"HELLO".as_slice(), b"3"] => b"%1\r\n$5\r\nproto\r\n:3\r\n".as_slice(),
                Some(reply) if encode(&words) == requests[at] => {
                    at += 1;
                    reply
                }
                _ => b"-ERR not what was recorded\r\n",
            };
            reader.get_mut().write_all(answer).unwrap();
        }
    });
    port
}

pub fn unescape(line: &str) -> Vec<u8> {
    let [word] = split(&format!("\"{line}\"")).try_into().unwrap();
    word
}

pub fn whole_list() -> String {
    lines().iter().map(|line| format!("{}\n", line.text)).collect()
}
