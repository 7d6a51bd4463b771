//! Starts a console and sends it HTTP requests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, ChildStdout, Command, Stdio};

use e2e::{Program, absent};

/// A console with one browser that has been let in.
pub struct Console {
    pub process: Child,
    pub output: BufReader<ChildStdout>,
    pub port: u16,
    /// The path behind which all pages are.
    pub room: String,
    pub cookie: String,
}

impl Drop for Console {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub fn program() -> Command {
    let mut command = Program::ours().by_own_name();
    command.arg("console");
    command
}

/// The whole answer to a request.
pub fn exchange(port: u16, request: &str) -> String {
    let mut line = TcpStream::connect(("127.0.0.1", port)).expect("the page's port");
    line.write_all(request.as_bytes()).expect("sent");
    let mut text = String::new();
    line.read_to_string(&mut text).expect("an answer");
    text
}

/// Port and path of the next address that lets a browser in.
pub fn invitation(output: &mut impl BufRead) -> (u16, String) {
    let mut lines = output.lines().map(|line| line.expect("a line of the console"));
    let address =
        lines.find_map(|line| Some(line.trim().strip_prefix("http://127.0.0.1:")?.to_owned())).expect("an address");
    let (port, path) = address.split_once('/').expect("a path");
    (port.parse().expect("a port"), format!("/{path}"))
}

impl Console {
    pub fn start(words: &[&str]) -> Console {
        let mut process =
            program().args(words).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("the console starts");
        let mut output = BufReader::new(process.stdout.take().expect("its output"));
        let (port, ticket) = invitation(&mut output);
        let answer = exchange(port, &format!("GET {ticket} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n\r\n"));
        let cookie = answer.split("Set-Cookie: ").nth(1).and_then(|rest| rest.split(';').next()).expect("a cookie");
        let room = answer.split("Path=").nth(1).and_then(|rest| rest.split(';').next()).expect("a path");
        let (cookie, room) = (cookie.to_owned(), room.to_owned());
        Console { process, output, port, room, cookie }
    }

    pub fn send(&self, method: &str, path: &str, body: &str) -> String {
        let (port, room, cookie) = (self.port, &self.room, &self.cookie);
        let head =
            format!("{method} {room}{path} HTTP/1.1\r\nHost: localhost:{port}\r\nCookie: {cookie}\r\nX-Console: 1");
        exchange(port, &format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    }

    pub fn get(&self, path: &str) -> String {
        self.send("GET", path, "")
    }
}

pub fn is_ours() -> bool {
    let is_ours = Program::ours().is_rubellite();
    if !is_ours {
        absent("only rubellite has a console");
    }
    is_ours
}
