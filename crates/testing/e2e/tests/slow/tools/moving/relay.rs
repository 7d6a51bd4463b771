//! A TCP relay in front of a single server, which stops the tool at a chosen command.

use std::io::{self, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use e2e::{Reply, Server, encode, wait};

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// Waits for a command that begins with this text.
    Armed(&'static str),
    /// Holds that command, and all later ones of any connection.
    Holding,
    Passing,
    Closed,
}

type Shared = Arc<(Mutex<State>, Condvar)>;

pub struct Relay {
    pub address: SocketAddr,
    shared: Shared,
}

impl Relay {
    pub fn new(server: &Server, command: &'static str) -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, upstream) = (listener.local_addr().unwrap(), server.address());
        let shared = Arc::new((Mutex::new(State::Armed(command)), Condvar::new()));
        let relay = Relay { address, shared: shared.clone() };
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if *shared.0.lock().unwrap() == State::Closed {
                    break;
                }
                let shared = shared.clone();
                thread::spawn(move || forward(client, upstream, &shared));
            }
        });
        relay
    }

    pub fn is_holding(&self) -> bool {
        *self.shared.0.lock().unwrap() == State::Holding
    }

    /// The server gets the commands that were held, also those of a client that has died.
    pub fn release(&self) {
        self.set(State::Passing);
    }

    fn set(&self, state: State) {
        *self.shared.0.lock().unwrap() = state;
        self.shared.1.notify_all();
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.set(State::Closed);
        // Wakes the listener.
        let _ = TcpStream::connect(self.address);
    }
}

fn forward(client: TcpStream, upstream: SocketAddr, shared: &Shared) -> io::Result<()> {
    let mut server = TcpStream::connect(upstream)?;
    server.set_nodelay(true)?;
    client.set_nodelay(true)?;
    let (mut replies, mut back) = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || {
        let _ = io::copy(&mut replies, &mut back);
        back.shutdown(Shutdown::Both)
    });
    let mut requests = BufReader::new(client);
    while let Ok(request) = Reply::read(&mut requests) {
        let words = Vec::from_iter(request.items().iter().filter_map(Reply::bytes));
        let mut state = shared.0.lock().unwrap();
        if matches!(*state, State::Armed(command) if words.join(&b' ').starts_with(command.as_bytes())) {
            *state = State::Holding;
        }
        drop(shared.1.wait_while(state, |state| *state == State::Holding).unwrap());
        server.write_all(&encode(&words))?;
    }
    server.shutdown(Shutdown::Write)
}

/// Waits until the server has run the last command of a tool that has died.
pub fn wait_until_disconnected(server: &Server) {
    wait::until("the tool's connections to close", || !server.read("CLIENT LIST").text().contains("rubellite-move-"));
}
