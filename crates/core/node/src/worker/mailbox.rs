//! Messages from other threads to this worker's clients.

use session::Message;

use super::{Turn, Worker, waiting};
use crate::run::admission::reserve;
use crate::run::effects::subscriptions;

impl<'s> Worker<'s> {
    /// Reads the mailbox.
    pub fn read_mailbox(&mut self, turn: &mut dyn Turn<'s>) {
        let server = self.executor.server;
        let mailbox = &server.clients.mailboxes[self.executor.me];
        mailbox.take(&mut self.messages);
        let mut later = Vec::new();
        while let Some(message) = self.messages.pop_front() {
            if message.client().is_some_and(|id| self.is_at_work(id)) {
                later.push(message);
            } else {
                self.read(message, turn);
            }
        }
        later.into_iter().for_each(|message| mailbox.post(message));
    }

    /// Whether this is a nested turn within a command of that client.
    fn is_at_work(&self, id: u64) -> bool {
        !self.at_work.is_empty() && self.tokens.get(&id).is_some_and(|token| self.at_work.contains(token))
    }

    fn read(&mut self, message: Message, turn: &mut dyn Turn<'s>) {
        match message {
            Message::Post { client } => self.with_id(client, |worker, c| {
                waiting::take_posts(&mut worker.executor, c);
                if c.is_ready() && !c.input.is_empty() {
                    worker.process(c, Some(turn));
                }
            }),
            Message::Answered { client, error, offset } => {
                self.with_id(client, |worker, c| worker.end_action(c, error, offset, turn))
            }
            Message::Wake { client } if client == self.hot.ticket() => self.run_hot(turn),
            Message::Wake { client } => self.wake(client, turn),
            Message::Unblock { client, error } => self.with_id(client, |worker, c| worker.unblock(c, error, turn)),
            Message::Postponed { client } => self.with_id(client, |worker, c| {
                if c.waits_for_keys() {
                    worker.run_again(c, turn);
                }
            }),
            Message::Kill { client } => self.with_id(client, |_, c| c.close_asap = true),
            Message::Displaced { client } => self.with_id(client, |worker, c| {
                reserve::refuse(&worker.executor, c);
                worker.check_clients_soon();
            }),
            Message::ShardLost { client, channel } => {
                self.with_id(client, |_, c| subscriptions::shard_lost(c, &channel));
            }
            Message::Output { client, bytes } => self.with_id(client, |_, c| c.out.raw(&bytes)),
            Message::Stream => self.executor.pending.feeds.woken(),
            Message::SignOfLife => {
                for id in self.executor.pending.feeds.waiting().collect::<Vec<_>>() {
                    self.with_id(id, |_, c| c.out.raw(b"\n"));
                }
            }
            Message::Progress => {}
            Message::Acknowledged => self.check_acks(turn),
            Message::Recheck => {
                for _ in 0..self.paused.len() {
                    let Some(id) = self.paused.pop_front() else { break };
                    self.with_id(id, |worker, c| worker.retry(c, turn));
                }
                self.check_acks(turn);
                self.answer_parked(Some(turn));
                self.check_clients_soon();
            }
        }
    }

    /// Retries a parked client. If it gets the global lock, the other clients that wait for that run in the same batch.
    fn wake(&mut self, id: u64, turn: &mut dyn Turn<'s>) {
        self.wants_global_lock.retain(|other| *other != id);
        self.executor.lease.begin_batch();
        self.with_id(id, |worker, client| worker.retry(client, turn));
        while self.executor.lease.has_open_batch()
            && let Some(id) = self.wants_global_lock.pop_front()
        {
            self.with_id(id, |worker, client| {
                if client.request.attempt.waits_for_global_lock() {
                    worker.retry(client, turn);
                }
            });
        }
        self.executor.lease.end_batch();
    }
}
