//! The call of a control command, and the table of their handlers.

use command::binding::Class;
use command::row::Row;
use platform::event_loop::{self, Exemption};
use resp::args::Args;
use resp::error::Error;
use session::{Client, FileInput, SaveFailure};
use structures::hint::cold_path;

use super::busy::OtherClients;
use super::feature_call::{FeatureCall, FeatureHandler};
use crate::run::Executor;
use crate::run::waiting::file_input::read_for;
use crate::server::Server;

/// One call of a control command.
pub struct Call<'c, 's> {
    /// The executor.
    pub executor: &'c mut Executor<'s>,
    /// Who called.
    pub client: &'c mut Client,
    /// The arguments, the command's name first.
    pub args: Args<'c>,
    /// The command's row.
    pub row: &'static Row,
    /// What it may let happen for others while it runs (see [`super::busy`]).
    pub meanwhile: &'c mut dyn OtherClients,
}

impl Call<'_, '_> {
    /// Runs `write` on the disk thread. The client gets `OK` or the error when it has ended, inside `EXEC` too.
    pub fn reply_after(&mut self, write: impl FnOnce(&Server) -> Done + Send + 'static) {
        let start = self.client.out.len();
        self.client.out.ok();
        self.hold_reply(start, write);
    }

    /// The same for a reply that is already in the client's output, from `start` on.
    pub fn hold_reply(&mut self, start: usize, write: impl FnOnce(&Server) -> Done + Send + 'static) {
        let failure = SaveFailure::default();
        let result = failure.clone();
        let pass = self.executor.server.files.submit(move |server| {
            if let Err(error) = write(server) {
                let _ = result.set(error);
            }
        });
        self.client.replies.hold_for_file(start..self.client.out.len(), pass, Some(failure));
    }
}

/// What a control handler gives: its reply is in the client's output.
pub type Done = Result<(), Error>;

/// The handler of a control command.
pub type ControlHandler = fn(&mut Call<'_, '_>) -> Done;

/// A control command's handler, and what it locks.
#[derive(Clone, Copy)]
pub struct ControlBinding {
    /// The command's full name.
    pub name: &'static str,
    /// What it locks.
    pub class: Class,
    /// What it does.
    pub handler: Dispatch,
}

/// A handler, by how much of the server it may use.
#[derive(Clone, Copy)]
pub enum Dispatch {
    Core(ControlHandler),
    Feature(FeatureHandler),
}

impl Dispatch {
    pub(crate) fn run(self, mut call: Call<'_, '_>) -> Done {
        match self {
            Dispatch::Core(handler) => handler(&mut call),
            Dispatch::Feature(handler) => {
                cold_path();
                handler(&mut FeatureCall::new(call))
            }
        }
    }
}

/// All control commands, by [`ControlId`](crate::handlers::ControlId).
pub type ControlTable = &'static [ControlBinding];

/// A command that needs no shard.
pub const fn free(name: &'static str, handler: ControlHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Free, handler: Dispatch::Core(handler) }
}

/// A command that needs the shards of its keys.
pub const fn keys(name: &'static str, handler: ControlHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Keys, handler: Dispatch::Core(handler) }
}

/// A command that visits the shards one at a time, and runs alone in a transaction or a script.
pub const fn cursor(name: &'static str, handler: ControlHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Cursor, handler: Dispatch::Core(handler) }
}

/// A command that runs alone.
pub const fn global(name: &'static str, handler: ControlHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Global, handler: Dispatch::Core(handler) }
}

/// A command that needs the shards of one cluster slot.
pub const fn slot(name: &'static str, handler: ControlHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Slot, handler: Dispatch::Core(handler) }
}

impl Call<'_, '_> {
    /// What the disk has answered for this command. Inside `EXEC` it is asked now.
    pub fn file_input(&mut self) -> FileInput {
        let input = self.client.request.take(|progress| &mut progress.file_input);
        if let Some(input) = input.and_then(|input| input.result.get().cloned()) {
            return input;
        }
        let Some(read) = read_for(self.row, &self.args) else { return Ok(Vec::new()) };
        let _blocking = event_loop::exempt(Exemption::Atomic);
        self.executor.server.write_files();
        read(self.executor.server)
    }
}
