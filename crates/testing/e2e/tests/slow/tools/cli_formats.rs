//! The output of the CLI, compared byte for byte with a real `valkey-cli`.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use e2e::{Program, Reply, Server, encode, words};

use crate::support::cli_formats::{
    PROTOCOLS, STYLES, assert_same, fixture, lines, output, read, replay, session, shown, split, whole_list,
};

/// What Valkey answers to the commands of the list, as it came.
fn record(protocol: u8, valkey: &Program) {
    let server = Server::start_program(valkey, &[]);
    let mut socket = TcpStream::connect(("127.0.0.1", server.port())).unwrap();
    let mut reader = Copying { inner: BufReader::new(socket.try_clone().unwrap()), seen: Vec::new() };
    let mut ask = |words: &[Vec<u8>]| {
        socket.write_all(&encode(words)).unwrap();
        Reply::read(&mut reader).unwrap();
        std::mem::take(&mut reader.seen)
    };
    if protocol == 3 {
        ask(&split("HELLO 3"));
    }
    let mut text = String::new();
    for line in lines() {
        let quoted = words::quote(&ask(&split(&line.text)));
        writeln!(text, "{}", &quoted[1..quoted.len() - 1]).unwrap();
    }
    std::fs::write(fixture(&format!("resp{protocol}.replies")), text).unwrap();
}

/// Keeps what is read through it.
struct Copying<R> {
    inner: R,
    seen: Vec<u8>,
}

impl<R: BufRead> Read for Copying<R> {
    fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
        let count = self.inner.read(into)?;
        self.seen.extend_from_slice(&into[..count]);
        Ok(count)
    }
}

impl<R: BufRead> BufRead for Copying<R> {
    fn fill_buf(&mut self) -> std::io::Result<&[u8]> {
        self.inner.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        let bytes = self.inner.fill_buf().unwrap_or_default();
        self.seen.extend_from_slice(&bytes[..count]);
        self.inner.consume(count);
    }
}

#[test]
fn the_recording_is_what_valkey_cli_prints() {
    let valkey = Program::valkey();
    let anew = std::env::var_os("RUBELLITE_RECORD").is_some();
    for protocol in PROTOCOLS {
        if anew {
            record(protocol, &valkey);
        }
        for style in STYLES {
            let printed = session(&valkey, replay(protocol), protocol, style, &whole_list());
            let name = format!("resp{protocol}.{style}");
            if anew {
                std::fs::write(fixture(&name), shown(&printed)).unwrap();
            }
            assert_same(&printed, &read(&name), &name);
        }
    }
}

#[test]
fn both_tools_print_the_same_of_both_servers() {
    let valkey = Program::valkey();
    let ours = Program::ours();
    let lines = lines();
    let stable = || lines.iter().filter(|line| !line.volatile);
    let together: String = stable().map(|line| format!("{}\n", line.text)).collect();
    for server in [&valkey, &ours] {
        let server = Server::start_program(server, &[]);
        for protocol in PROTOCOLS {
            for style in ["raw", "no-raw", "csv", "json"] {
                let what = format!("{} RESP{protocol} --{style}", server.port());
                let [theirs, ours] = [&valkey, &ours].map(|tool| {
                    server.run("FLUSHALL");
                    session(tool, server.port(), protocol, style, &together)
                });
                assert_same(&ours, &shown(&theirs), &what);
            }
        }
        // A process for each command: the other way to run the tool. What it prints is gathered.
        let port = server.port().to_string();
        for (protocol, style) in [("-2", "--no-raw"), ("-3", "--json")] {
            let [theirs, ours] = [&valkey, &ours].map(|tool| {
                server.run("FLUSHALL");
                let alone = stable().filter(|line| !line.of_its_connection);
                alone
                    .flat_map(|line| {
                        let mut command = tool.cli();
                        command
                            .args(["-p", &port, protocol, style])
                            .args(split(&line.text).iter().map(|word| as_word(word)));
                        output(command, "")
                    })
                    .collect::<Vec<u8>>()
            });
            assert_same(&ours, &shown(&theirs), &format!("{port} {protocol} {style}, one by one"));
        }
    }
}

/// Words of the command line cannot hold a zero byte.
fn as_word(word: &[u8]) -> std::ffi::OsString {
    use std::os::unix::ffi::OsStringExt;
    std::ffi::OsString::from_vec(word.iter().copied().filter(|byte| *byte != 0).collect())
}
