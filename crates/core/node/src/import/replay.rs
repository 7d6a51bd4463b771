//! Imports the commands of an AOF or an archive, while the loader holds the global lock.
//!
//! Consecutive writes to named keys run as one [`Plan`], across transactions and `SELECT`. Any other command runs alone, after
//! all that precede it.

use std::sync::Arc;

use command::registry::{Registry, RowId};
use command::row::Flags;
use engine::operation::Failure;
use persistence::load::{Logged, OnRefusal};
use resp::args::Args;
use session::{Client, ClientInfo};

use super::parallel::Plan;
use super::resolve::{Step, resolve};
use super::{Event, Refused, Renamed, Resolved, Source, database};
use crate::handlers::Commands;
use crate::handlers::bind;
use crate::run::Executor;
use crate::run::execution::busy::{NoOtherClients, OtherClients};
use crate::server::{LogLevel, Server};

/// Fewer writes take longer as a plan than one by one.
const FEWEST: usize = 8;

/// The position of a replay in its file.
pub struct Replay {
    /// Its database is the file's.
    client: Box<Client>,
    renamed: Renamed,
    /// Commands executed.
    pub commands: u64,
}

impl Default for Replay {
    fn default() -> Self {
        let client = Box::new(Client::new(Arc::new(ClientInfo::new(0, 0, -1, 0)), true));
        Replay { client, renamed: Renamed::default(), commands: 0 }
    }
}

impl Replay {
    /// The selected database.
    pub fn db(&self) -> keyspace::DbIndex {
        self.client.db
    }

    /// Applies commands with the result of executing them in order. `meanwhile` is served during a long script.
    pub fn apply<E>(
        &mut self,
        executor: &mut Executor<'_>,
        mut commands: &[Logged<'_>],
        meanwhile: &mut dyn OtherClients,
        refused: OnRefusal<'_, E>,
    ) -> Result<(), E> {
        let (server, may_plan) = (executor.server, Plan::fits_shards(executor));
        while !commands.is_empty() {
            let (plan, writes, len) = self.plan(server, if may_plan { commands } else { &[] });
            if writes.len() < FEWEST {
                for command in commands.split_off(..commands.len().min(len + 1)).unwrap_or_default() {
                    self.execute_beside(executor, command.args, meanwhile).or_else(|why| refused(command, why))?;
                }
                continue;
            }
            let failures = plan.replay(executor, &mut self.client);
            executor.compress_applied(writes.iter().map(|write| write.args.payload_len()).sum());
            (commands, self.commands) = (&commands[len..], self.commands + writes.len() as u64);
            for (position, Failure { error, log }) in failures {
                log.iter().for_each(|line| server.host.log(LogLevel::Warning, line));
                executor.report_error(stats::code_of(&error));
                refused(writes[position], Refused::Failed(error))?;
            }
        }
        Ok(())
    }

    /// Plans the first commands. Returns the writes among them, and their number with those that select a database or do nothing.
    fn plan<'a>(&self, server: &'a Server, commands: &'a [Logged<'a>]) -> (Plan<'a>, Vec<&'a Logged<'a>>, usize) {
        let (mut plan, mut writes) = (Plan::new(server, Source::File, self.client.db), Vec::new());
        let (bound, is_valid) = (|id: RowId| server.handlers.bound[id.index()], server.handlers.is_valid_record);
        let mut add = |command: &'a Logged<'a>| {
            let (args, mut renamed) = (command.args, Renamed::default());
            match resolve(&server.registry, bound, is_valid, Source::File, &mut renamed, &args) {
                _ if renamed.is_pending() || self.renamed.is_pending() => return None,
                Step::Run(id) if server.registry.row(id).has(Flags::WRITE) => {
                    plan.push(id, args)?;
                    writes.push(command);
                }
                Step::Select => plan.db = database(&server.control.load(), args.get(1)?)?,
                Step::Skip => {}
                _ => return None,
            }
            Some(())
        };
        let len = commands.iter().map_while(&mut add).count();
        (plan, writes, len)
    }

    /// Executes one command.
    pub fn execute(&mut self, executor: &mut Executor<'_>, args: Args<'_>) -> Result<(), Refused> {
        self.execute_beside(executor, args, &mut NoOtherClients)
    }

    fn execute_beside(
        &mut self,
        executor: &mut Executor<'_>,
        args: Args<'_>,
        meanwhile: &mut dyn OtherClients,
    ) -> Result<(), Refused> {
        let server = executor.server;
        let resolved = Resolved::resolve(server, Source::File, &mut self.renamed, [args]);
        let mut result = Ok(None);
        resolved.run(executor, &mut self.client, meanwhile, |_, event| match event {
            Event::Ran(id, _) => (result, self.commands) = (Ok(Some(id)), self.commands + 1),
            Event::Refused(_, refusal) => result = Err(refusal),
        });
        executor.compress_applied(args.payload_len());
        if let (Some(id), Some(node)) = (result?, &server.cluster) {
            node.aside.follow_flush(&*server.host, server.registry.row(id), self.client.db);
        }
        Ok(())
    }
}

/// Whether a server could load this command of an AOF. The error is the one that it would log.
pub fn knows(registry: &Registry, commands: &Commands, renamed: &mut Renamed, args: &Args<'_>) -> Result<(), Vec<u8>> {
    resolve(registry, |id| bind(registry.row(id), commands), commands.is_valid_record, Source::File, renamed, args)
        .error()
        .map_or(Ok(()), Err)
}
