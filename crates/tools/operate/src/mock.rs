//! Scripted servers for unit tests.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use client::Address;
use inspect::access::Access;

use crate::link::Link;
use crate::wait::TIMEOUT;

/// Serves one connection. `answer` gets a command as one line, and returns RESP, or `None` to close the connection.
pub fn server(mut answer: impl FnMut(&str) -> Option<String> + Send + 'static) -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = Address::tcp("127.0.0.1", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        let mut lines = BufReader::new(&stream).lines().map_while(std::io::Result::ok);
        while let Some(head) = lines.next() {
            let parts: Vec<String> = lines.by_ref().take(2 * head[1..].parse::<usize>().unwrap()).collect();
            let words: Vec<String> = parts.into_iter().skip(1).step_by(2).collect();
            let Some(reply) = answer(&words.join(" ")) else { break };
            (&stream).write_all(reply.as_bytes()).unwrap();
        }
    });
    address
}

pub fn access() -> Access {
    Access::new(arguments::Server::default(), TIMEOUT)
}

/// A connection to a server that always replies.
pub fn link(mut answer: impl FnMut(&str) -> String + Send + 'static) -> Link {
    Link::open(&access(), &server(move |line| Some(answer(line)))).unwrap()
}

pub fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}
