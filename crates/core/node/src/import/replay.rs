//! Imports the commands of an AOF, one at a time, while the loader holds the global lock.

use std::sync::Arc;

use command::registry::Registry;
use resp::args::Args;
use session::{Client, ClientInfo};

use super::resolve::resolve;
use super::{Event, Refused, Renamed, Resolved, Source};
use crate::handlers::Commands;
use crate::handlers::bind;
use crate::run::Executor;
use crate::run::execution::busy::{NoOtherClients, OtherClients};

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

    /// Executes one command.
    pub fn execute(&mut self, executor: &mut Executor<'_>, args: Args<'_>) -> Result<(), Refused> {
        self.execute_beside(executor, args, &mut NoOtherClients)
    }

    /// Executes one command on a thread whose clients are served if it is a long script.
    pub fn execute_beside(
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
        executor.compress_applied(args.iter().map(<[u8]>::len).sum());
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
