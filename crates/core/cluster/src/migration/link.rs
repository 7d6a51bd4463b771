//! A connection to another node's client port, and the replies that arrive on it.

use bytes::Bytes;
use challenge::login::{Attempt, Step};
use resp::value::{Decoder, Limits, Value};

use super::Task;
use super::job::encode;
use crate::cluster::Cluster;
use crate::id::LinkId;
use crate::node::Key;
use crate::turn::Turn;

/// The longest reply: `CLUSTER NODES` of a large, fragmented cluster is far below it.
const MAX_REPLY: usize = 32 << 20;

pub(super) struct Link {
    pub id: LinkId,
    input: Vec<u8>,
    decoder: Box<Decoder>,
    /// Bytes of the reply that is being decoded.
    reply_len: usize,
    /// How many logins have been tried.
    logins: usize,
    attempt: Option<Box<Attempt>>,
    /// The next reply is that to `AUTH`.
    pub awaits_login: bool,
}

/// The other end does not speak RESP.
pub(super) struct Malformed;

impl Link {
    pub fn send(&self, t: &mut Turn<'_>, bytes: Bytes) {
        t.task(Task::Send { link: self.id, bytes });
    }

    pub fn close(self, t: &mut Turn<'_>) {
        t.task(Task::Close { link: self.id });
    }

    /// The replies that `bytes` complete. All steps of a login count as one `AUTH`.
    pub fn receive(&mut self, t: &mut Turn<'_>, bytes: &[u8]) -> Result<Vec<Value>, Malformed> {
        self.input.extend_from_slice(bytes);
        let (mut replies, mut at) = (Vec::new(), 0);
        loop {
            let (used, reply) = self.decoder.decode(&self.input[at..]).map_err(|_| Malformed)?;
            at += used;
            self.reply_len += used;
            let Some(reply) = reply else { break };
            match self.attempt.take() {
                None => replies.push(reply),
                Some(mut attempt) => match attempt.answer(reply) {
                    Step::Done(reply) => replies.push(reply),
                    Step::Send(command) => {
                        self.send(t, encode(&command));
                        self.attempt = Some(attempt);
                    }
                },
            }
            self.reply_len = 0;
        }
        self.input.drain(..at);
        if self.reply_len + self.input.len() > MAX_REPLY { Err(Malformed) } else { Ok(replies) }
    }
}

impl Cluster {
    pub(super) fn open_link(&mut self, t: &mut Turn<'_>, to: Key) -> Link {
        let id = LinkId::migration(self.migrations.next_number());
        let address = &self.nodes[to].address;
        let port = if self.config.tls_replication { address.tls_port } else { address.port };
        t.task(Task::Connect { link: id, host: address.ip.clone(), port });
        Link {
            id,
            input: Vec::new(),
            decoder: Box::new(Decoder::new(Limits::default())),
            reply_len: 0,
            logins: 0,
            attempt: None,
            awaits_login: false,
        }
    }

    /// Sends the next `AUTH`; false if the link goes on without one.
    pub(super) fn authenticate(&self, t: &mut Turn<'_>, link: &mut Link) -> bool {
        let login = self.config.migration.credentials.get(link.logins).filter(|login| !login.is_empty());
        if let Some(login) = login {
            let (attempt, command) = Attempt::begin(&self.config.migration.context, login);
            link.send(t, encode(&command));
            link.attempt = Some(Box::new(attempt));
        }
        link.logins += 1;
        link.awaits_login = login.is_some();
        link.awaits_login
    }

    /// Whether another login can be tried after a refusal.
    pub(super) fn has_next_login(&self, link: &Link) -> bool {
        link.logins < self.config.migration.credentials.len()
    }
}
