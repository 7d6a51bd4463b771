//! The servers of an upgrade: how each is reached, and how it is started anew.

use std::ffi::OsString;
use std::thread;
use std::time::Duration;

use client::Address;
use discovery::Fields;
use inspect::access::Access;
use inspect::picture::Server;
use inspect::probe::{Depth, Probe};
use inspect::survey::survey;
use inspect::text::shown;
use topology::group::Group;
use topology::node::{Files, Node};

use super::command;
use super::words::Target;
use crate::work::Link;

/// How long a server of a folder may take to answer one question.
const PATIENCE: Duration = Duration::from_secs(10);

pub struct Fleet {
    pub seats: Vec<Seat>,
    starter: Starter,
    /// If some servers are unverified: the only addresses that get the password.
    verified: Option<Vec<Address>>,
}

/// Where a server is, whichever process serves there.
pub struct Seat {
    /// Its name in a folder, or its address.
    pub name: String,
    pub address: Address,
    pub access: Access,
}

enum Starter {
    Folder(Group),
    Command(OsString),
    /// There is only something to look at.
    Nobody,
}

impl Fleet {
    /// The error is why nobody could look.
    pub fn open(target: &Target) -> Result<Fleet, String> {
        match target {
            Target::Folder(path) => {
                let group = Group::open(path).map_err(|error| error.to_string())?;
                let seats = group.nodes.iter().map(|(node, files)| seat(node, files)).collect::<Result<_, _>>()?;
                Ok(Fleet { seats, starter: Starter::Folder(group), verified: None })
            }
            Target::Servers(access, restart) => {
                let picture = survey(access).allow_unreachable().map_err(|gap| gap.to_string())?;
                let verified = picture.servers.iter().any(|server| server.is_unverified).then_some(picture.verified);
                let seat = |server: Server| Seat {
                    name: shown(&server.address.to_string()),
                    address: server.address,
                    access: if server.is_unverified { access.anonymous() } else { (**access).clone() },
                };
                let starter = restart.clone().map_or(Starter::Nobody, Starter::Command);
                Ok(Fleet { seats: picture.servers.into_iter().map(seat).collect(), starter, verified })
            }
        }
    }

    pub fn names(&self) -> Vec<&str> {
        self.seats.iter().map(|seat| seat.name.as_str()).collect()
    }

    /// What each server says of itself now.
    pub fn look(&self) -> Vec<Server> {
        thread::scope(|scope| {
            let asked: Vec<_> = self.seats.iter().map(|seat| (seat, scope.spawn(move || seat.look()))).collect();
            asked.into_iter().map(|(seat, thread)| thread.join().unwrap_or_else(|_| seat.silent())).collect()
        })
    }

    pub fn connect(&self, at: usize) -> Result<Link, String> {
        Ok(Link::open(&self.seats[at].access, &self.seats[at].address)?)
    }

    pub fn info(&self, at: usize) -> Result<Fields, String> {
        Ok(self.connect(at)?.info()?)
    }

    /// The run ID of the server that answers at an address, which may be another name of one of the seats.
    pub fn run_id_at(&self, address: &Address) -> Option<String> {
        if self.verified.as_ref().is_some_and(|verified| !verified.contains(address)) {
            return None;
        }
        let info = Link::open(&self.seats.first()?.access, address).ok()?.info().ok()?;
        info.get("run_id").map(str::to_owned)
    }

    /// Ends a server and starts it anew. The error is for people.
    pub fn restart(&self, at: usize, within: Duration) -> Result<(), String> {
        match &self.starter {
            Starter::Folder(group) => group.restart(at).map_err(|error| error.to_string()),
            Starter::Command(command) => command::run(command, &self.seats[at].address, within),
            Starter::Nobody => Err("--restart is missing".to_owned()),
        }
    }
}

impl Seat {
    fn silent(&self) -> Server {
        Server::new(self.address.clone(), self.access.tool())
    }

    /// What the server says of itself now.
    pub fn look(&self) -> Server {
        Probe::new(&self.access, self.address.clone()).read(Depth { settings: true, ..Depth::STATUS })
    }
}

fn seat(node: &Node, files: &Files) -> Result<Seat, String> {
    let mut server = arguments::Server { port: node.port, password: files.password(), ..arguments::Server::default() };
    if let Some(flags) = files.tls() {
        (server.is_secure, server.tls) = (true, flags);
    }
    server.prepare()?;
    let address = server.address();
    Ok(Seat {
        name: node.name.clone(),
        address,
        access: Access { flags: String::new(), ..Access::new(server, PATIENCE) },
    })
}
