//! A minimal HTTP client.

use std::io::{Read, Write};
use std::net::TcpStream;

/// The whole answer to a request.
pub fn ask(port: u16, request: &str) -> String {
    let mut line = TcpStream::connect(("127.0.0.1", port)).expect("the page's port");
    line.write_all(request.as_bytes()).expect("sent");
    let mut text = String::new();
    line.read_to_string(&mut text).expect("an answer");
    text
}

pub fn get(port: u16, path: &str) -> String {
    ask(port, &format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n"))
}
