//! Which command a request names, and what is said where there is none.

use command::registry::{Lookup, RowId};
use command::row::Group;
use newtypes::LogLevel;
use resp::args::Args;
use resp::error::{self, Error};

use crate::handlers::Bound;
use crate::run::Executor;
use crate::run::{Purpose, Ready};

impl Executor<'_> {
    /// The command that a request names, if this server has it.
    pub fn find(&self, args: &Args<'_>) -> Result<RowId, Error> {
        let server = self.server;
        let unknown_sub = || error::common::unknown_subcommand(args.at(0), args.at(1));
        match server.registry.lookup(args) {
            Lookup::Found(id) if server.handlers.has(id) => Ok(id),
            // The other mode's.
            Lookup::Found(id) if server.registry.row(id).group == Group::Sentinel => Err(unknown(args)),
            Lookup::Found(_) => Err(error::common::command_to_come(args.at(0))),
            Lookup::UnknownSubcommand(container) if server.handlers.has(container) => Err(unknown_sub()),
            Lookup::UnknownSubcommand(_) | Lookup::UnknownCommand => {
                if let Some(prefix) = module_prefix(args.at(0))
                    && server.complaints.module_command.set(()).is_ok()
                {
                    server.host.log(LogLevel::Warning, &log_text::client::module_command(prefix));
                }
                Err(unknown(args))
            }
        }
    }
}

/// The prefix of an unknown command that belongs to a well-known Redis module: `GRAPH` for `graph.query`.
fn module_prefix(name: &[u8]) -> Option<&'static str> {
    const PREFIXES: [&str; 2] = ["FT", "GRAPH"];
    let prefix = &name[..name.iter().position(|byte| *byte == b'.')?];
    PREFIXES.into_iter().find(|known| prefix.eq_ignore_ascii_case(known.as_bytes()))
}

fn unknown(args: &Args<'_>) -> Error {
    error::common::unknown_command(args.at(0), args.from(1).iter())
}

impl Executor<'_> {
    /// What serves a command. DBSIZE, when it is an operation of its own, locks the shards instead of taking the global lock.
    fn bound(&self, id: RowId) -> Bound {
        let table =
            if self.op.purpose == Purpose::Client { &self.server.handlers.alone } else { &self.server.handlers.bound };
        table[id.index()]
    }

    /// A command with what serves it.
    #[inline]
    pub(crate) fn ready<'c>(&self, id: RowId, args: Args<'c>) -> Ready<'c> {
        Ready { id, row: self.server.registry.row(id), args, bound: self.bound(id) }
    }
}
