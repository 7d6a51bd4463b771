//! What any thread may do to a client, where that takes more than one part of the server.

use keyspace::WaitState;
use resp::error::Error;
use session::{Client, ClientInfo, Flag, Message};
use stats::{Counters, add};

use super::{LogLevel, Server};
use crate::clients::line;
use crate::clients::tracking::Tracker;

impl Server {
    /// Closes a client of any thread; from now on it executes nothing and nobody sees it. False when it was so already.
    pub fn kill(&self, info: &ClientInfo) -> bool {
        if !info.claim(Flag::CloseAsap) {
            return false;
        }
        if let Some(wait) = &*info.wait.lock() {
            wait.end(WaitState::Killed);
        }
        self.clients.connected.remove(info.id);
        if info.is(Flag::Primary) {
            self.replication.close_link();
            return true;
        }
        info.line.with_socket(|socket| self.host.hang_up(socket));
        self.clients.mailboxes[info.thread].post(Message::Kill { client: info.id });
        true
    }

    /// Ends the wait of a client for keys or for replicas, as after its timeout or with an error. False when it does not
    /// wait, or another has ended the wait.
    pub fn unblock(&self, info: &ClientInfo, error: Option<Error>) -> bool {
        let ended = match &*info.wait.lock() {
            Some(wait) => wait.end(WaitState::Unblocked),
            None => info.is(Flag::Blocked) && !info.is(Flag::Paused),
        };
        if ended {
            self.clients.mailboxes[info.thread].post(Message::Unblock { client: info.id, error });
        }
        ended
    }

    /// A client's line in `CLIENT LIST`, without its end.
    pub fn client_line(&self, info: &ClientInfo, hide_user_data: bool) -> String {
        let mut text = String::with_capacity(512);
        line::add_line(&mut text, &self.registry, self.engine.now().0, info, hide_user_data);
        text
    }

    /// That line for the log, under `hide-user-data-from-log`.
    pub fn describe(&self, info: &ClientInfo) -> String {
        self.client_line(info, self.control.load().config.general.hide_user_data_from_log)
    }

    /// Client tracking, for the executor that has these counters.
    pub fn tracker(&self, by: &Counters) -> Tracker<'_> {
        let Server { clients, engine, control, host, .. } = self;
        Tracker { clients, owed: clients.owed(by), engine, control, host: &**host }
    }

    /// Counts what a client takes now, and evicts clients if all together exceed `maxmemory-clients`.
    #[inline]
    pub(crate) fn weigh(&self, by: &Counters, client: &mut Client) {
        if self.clients.memory.weigh(&self.engine.ledger, client, || self.engine.now().0) {
            self.evict_clients(by);
        }
    }

    /// Closes the largest clients until the others are within `maxmemory-clients`.
    pub fn evict_clients(&self, by: &Counters) {
        let fits = self.clients.memory.make_room(&self.clients.connected, self.engine.now().0, |info| {
            let who = self.describe(info);
            if self.kill(info) {
                self.host.log(LogLevel::Notice, &log_text::client::evicted(&who));
                add(&by.evicted_clients, 1);
            }
        });
        if !fits {
            self.complain(&self.clients.memory.complaint, log_text::client::NOBODY_TO_EVICT);
        }
    }
}
