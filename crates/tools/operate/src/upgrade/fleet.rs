//! The servers of an upgrade: a connection to each, and how each is restarted.

use std::path::PathBuf;
use std::time::Duration;

use arguments::profile::Profile;
use client::{Address, Value};
use cluster_admin::progress::Progress;
use discovery::Node;
use inspect::access::Access;
pub use inspect::hosts::address_of;
use inspect::picture::{Picture, Server};
use inspect::probe::{Depth, Probe, read_all};
use inspect::survey::{Survey, survey};
use inspect::text::{shown, shown_bytes};

use super::command::Hook;
use super::directory::{Directory, OpenDirectory};
use super::options::Target;
use crate::config_file::ConfigFile;
use crate::error::{Error, Result};
use crate::link::Link;

pub const DEPTH: Depth = Depth { settings: true, ..Depth::STATUS };

/// The list of servers is fixed, so that one that is restarting stays in it.
pub struct Fleet {
    /// Each server's name in a directory, or its address.
    pub names: Vec<String>,
    /// A line for each replica that a primary lists, but that is gone or foreign.
    pub left_out: Vec<String>,
    /// Every reading updates it.
    pub progress: Progress,
    seats: Vec<Seat>,
    starter: Starter,
}

struct Seat {
    probe: Probe,
    access: Access,
    aliases: Vec<Address>,
}

enum Starter {
    Folder(Box<dyn Directory>),
    /// Without one, the servers restart themselves.
    Command(Option<Hook>),
}

impl Fleet {
    pub fn open(target: &Target, open_directory: OpenDirectory) -> Result<Fleet> {
        let seat = |access: Access, address, aliases| Seat { probe: Probe::new(&access, address), access, aliases };
        let (mut names, mut left_out, mut seats) = (Vec::new(), Vec::new(), Vec::new());
        let starter = match target {
            Target::Folder(path) => {
                let directory = open_directory(path)?;
                for (name, access) in directory.servers()? {
                    names.push(name);
                    seats.push(seat(access.clone(), access.server.address(), Vec::new()));
                }
                Starter::Folder(directory)
            }
            Target::Servers(access, restart) => {
                let picture = survey(access).with_sentinels()?.allow_unreachable()?;
                for server in &picture.servers {
                    let address = named_address(server).unwrap_or_else(|| server.address.clone());
                    let name = shown(&address.to_string());
                    if picture.has_vanished(server) {
                        left_out.push(format!(
                            "{name} is left out: it is no member, is unreachable and has stopped replicating."
                        ));
                        continue;
                    } else if picture.is_foreign(server) {
                        left_out.push(format!("{name} is left out: it is not known to run Rubellite."));
                        continue;
                    }
                    let access = if server.is_unverified { access.anonymous() } else { (**access).clone() };
                    names.push(name);
                    let aliases = server.addresses().filter(|it| **it != address).cloned().collect();
                    seats.push(seat(access, address, aliases));
                }
                Starter::Command(restart.clone())
            }
        };
        Ok(Fleet { names, left_out, progress: Progress::default(), seats, starter })
    }

    /// These servers, whether they run or not.
    pub fn of(access: &Access, addresses: &[Address], service: Option<Hook>) -> Fleet {
        let seat =
            |it: &Address| Seat { probe: Probe::new(access, it.clone()), access: access.clone(), aliases: Vec::new() };
        Fleet {
            names: addresses.iter().map(|address| shown(&address.to_string())).collect(),
            left_out: Vec::new(),
            progress: Progress::default(),
            seats: addresses.iter().map(seat).collect(),
            starter: Starter::Command(service),
        }
    }

    /// Reads all servers. Those that fail to answer are in the result too.
    pub fn read_all(&mut self) -> Picture {
        let mut servers = read_all(self.seats.iter_mut().map(|seat| &mut seat.probe), DEPTH);
        servers.iter_mut().zip(&self.seats).for_each(|(server, seat)| server.aliases.clone_from(&seat.aliases));
        let picture = Survey::of(servers).partial();
        for (at, server) in picture.servers.iter().enumerate() {
            self.progress.observe(at, &server.info, picture.primary_of(server).map(|primary| &primary.info));
        }
        picture
    }

    pub fn read(&mut self, at: usize) -> Server {
        let server = self.seats[at].probe.read(DEPTH);
        self.progress.observe(at, &server.info, None);
        server
    }

    /// Sends a command at most once. An error reply is an error.
    pub fn ask(&mut self, at: usize, words: &[&str]) -> Result<Value> {
        let probe = &mut self.seats[at].probe;
        let address = probe.address().clone();
        match probe.call(words) {
            Err(reason) => Err(Error::Connect { address, reason }),
            Ok(Value::Error(reply)) => {
                // The value of a directive may be a password.
                let words = if words.starts_with(&["CONFIG", "SET"]) { &words[..3] } else { words };
                Err(Error::Refused { address, command: shown(&words.join(" ")), reply: shown_bytes(&reply) })
            }
            Ok(reply) => Ok(reply),
        }
    }

    /// The profile's path and lines, if it has supplied the servers.
    pub fn profile(&self) -> Option<(PathBuf, ConfigFile)> {
        let is_used = matches!(self.starter, Starter::Command(_)) && !self.seats.first()?.access.server.is_named;
        let path = Profile::from_environment().ok()?.filter(|_| is_used)?.files.into_iter().next()?;
        let file = ConfigFile::read(path.to_str()?, path.parent()?);
        Some((path, file))
    }

    pub fn is_member_user(&self, at: usize) -> bool {
        self.seats[at].access.server.user.as_deref() == Some(b"_member")
    }

    /// A connection for the checks that are shared with `adopt`.
    pub fn connect(&self, at: usize) -> Result<Link> {
        Link::open(&self.seats[at].access, self.seats[at].probe.address())
    }

    pub fn has_hook(&self) -> bool {
        matches!(self.starter, Starter::Command(Some(_)))
    }

    /// Whether the servers get `SHUTDOWN RESTART` instead of [`Fleet::restart`].
    pub fn restarts_itself(&self) -> bool {
        matches!(self.starter, Starter::Command(None))
    }

    pub fn restart(&mut self, at: usize, within: Duration) -> Result<()> {
        match &self.starter {
            Starter::Folder(directory) => directory.restart(at),
            Starter::Command(_) => self.service(at, "restart", within),
        }
    }

    /// Runs the operator's command. It may block while the server saves or loads, as `systemctl` does.
    pub fn service(&mut self, at: usize, action: &str, within: Duration) -> Result<()> {
        let Starter::Command(Some(hook)) = &self.starter else {
            return Err(Error::Usage(format!("no command was given to {action} a server")));
        };
        let (hook, address) = (hook.clone(), self.seats[at].probe.address().clone());
        let child = hook.spawn(&address, |command| command.env("RUBELLITE_ACTION", action))?;
        self.progress = Progress::default();
        hook.wait(child, &address, within, || {
            self.read_all();
            self.progress.take()
        })
    }
}

fn named_address(server: &Server) -> Option<Address> {
    let Address::Tcp { port, .. } = server.address else { return None };
    let node = Node { host: server.ips.first()?.to_string(), port, ..server.myself()?.clone() };
    Some(address_of(&node)).filter(|it| *it == Address::tcp(&node.hostname, port))
}
