//! Nested turns, and the spare executors that serve them.

use session::Client;

use super::{NoTurn, Turn, Worker};
use crate::run::Executor;
use crate::run::admission::limits;

impl<'s> Worker<'s> {
    /// [`Worker::received`] in a nested turn.
    pub fn received_meanwhile(&mut self, token: usize) {
        if self.executor.scripts.beside != 0 {
            return self.received(token, &mut NoTurn);
        }
        self.with(token, |worker, client| {
            worker.count_input(client);
            if client.waits_long() {
                let control = worker.executor.control();
                limits::check_input(&mut worker.executor, &control, client);
            } else {
                worker.process(client, None);
            }
        });
    }

    /// Ends a nested turn. If commands have run in it, it ends like any other.
    pub fn end_of_turn_meanwhile(&mut self) {
        if self.executor.scripts.beside == 0 {
            return self.release(Vec::new(), false);
        }
        self.read_mailbox(&mut NoTurn);
        if self.deadline().is_some_and(|at| at <= self.executor.server.engine.now()) {
            self.timeout(&mut NoTurn);
        }
        self.end_of_turn();
    }

    /// Takes the executor out, so that nothing that runs borrows the worker; a spare one takes its place.
    pub(super) fn lend_core(&mut self) -> Box<Executor<'s>> {
        let spare = self.take_spare();
        self.lent += 1;
        std::mem::replace(&mut self.executor, spare)
    }

    pub(super) fn return_core(&mut self, executor: Box<Executor<'s>>) {
        let mut spare = std::mem::replace(&mut self.executor, executor);
        self.executor.pending.absorb(&mut spare.pending);
        self.lent -= 1;
        self.spares[self.lent] = Some(spare);
    }

    pub(super) fn take_spare(&mut self) -> Box<Executor<'s>> {
        self.spares.get_mut(self.lent).and_then(Option::take).unwrap_or_else(|| self.new_spare())
    }

    #[cold]
    fn new_spare(&self) -> Box<Executor<'s>> {
        Box::new(Executor::stand_in(self.executor.server, self.executor.controls, self.executor.me))
    }

    /// Answers the commands that a busy script holds up. With a `turn`, the requests behind them run.
    pub(super) fn answer_parked(&mut self, mut turn: Option<&mut dyn Turn<'s>>) {
        let server = self.executor.server;
        let busy = &server.busy;
        if !busy.is_busy() {
            return;
        }
        let is_parked = |c: &Client| c.is_parked() && busy.holds_up(&c.request.attempt);
        let parked: Vec<usize> =
            (0..self.clients.len()).filter(|token| self.clients[*token].as_deref().is_some_and(is_parked)).collect();
        for token in parked {
            self.with(token, |worker, client| {
                worker.answer_parked_command(client);
                match &mut turn {
                    Some(turn) => worker.process(client, Some(&mut **turn)),
                    None => worker.process(client, None),
                }
            });
        }
    }
}
