//! A real Valkey on a Unix socket in a temporary directory.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use resp::{Decoder, encode};
use tempfile::TempDir;

pub struct Peer {
    process: Child,
    folder: TempDir,
}

pub struct Connection(UnixStream);

impl Peer {
    pub fn start() -> Peer {
        let folder = tempfile::tempdir().unwrap();
        let mut process = e2e::Program::valkey().server();
        process.current_dir(folder.path()).args(["--port", "0", "--unixsocket", "socket", "--save", ""]);
        process.args(["--enable-debug-command", "yes"]).stdout(Stdio::null());
        Peer { process: process.spawn().unwrap(), folder }
    }

    /// Connects as soon as the server listens.
    pub fn connect(&self, protocol: &str) -> Connection {
        let (path, start) = (self.folder.path().join("socket"), Instant::now());
        let stream = loop {
            match UnixStream::connect(&path) {
                Ok(stream) => break stream,
                Err(error) if start.elapsed() > Duration::from_secs(60) => panic!("the peer does not listen: {error}"),
                Err(_) => std::thread::sleep(Duration::from_millis(5)),
            }
        };
        let mut connection = Connection(stream);
        connection.ask(&["HELLO", protocol]);
        connection
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Connection {
    /// Sends a command and reads the bytes of its reply.
    pub fn ask<S: AsRef<[u8]>>(&mut self, arguments: &[S]) -> Vec<u8> {
        let mut request = Vec::new();
        encode::command(&mut request, arguments);
        self.0.write_all(&request).unwrap();
        let (mut decoder, mut reply, mut seen, mut block) = (Decoder::default(), Vec::new(), 0, [0; 65536]);
        loop {
            let count = self.0.read(&mut block).unwrap();
            assert!(count > 0, "the peer has closed the connection");
            reply.extend_from_slice(&block[..count]);
            let (used, value) = decoder.decode(&reply[seen..]).unwrap();
            seen += used;
            if value.is_some() {
                return reply;
            }
        }
    }
}
