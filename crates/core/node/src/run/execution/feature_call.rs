//! The call of a command that a feature defines. Unlike [`Call`], it gives no access to the `Server` or the `Executor`.

use std::sync::Arc;

use command::binding::Class;
use command::context::{Env, Gather};
use command::registry::RowId;
use command::row::{Flags, Row};
use config::Config;
use engine::lease::Lease;
use engine::operation::Call as OperationCall;
use keyspace::DbIndex;
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Reply;
use session::Client;

use super::call::{Call, ControlBinding, Dispatch, Done};
use crate::control::Control;
use crate::feature::Feature;
use crate::handle::Handle;
use crate::handlers::Bound;
use crate::run::{Executor, admission};

/// The handler of a feature's command.
pub type FeatureHandler = fn(&mut FeatureCall<'_, '_>) -> Done;

/// A command that runs in steps, with [`FeatureCall::run_task`].
pub const fn stepwise(name: &'static str, handler: FeatureHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Cursor, handler: Dispatch::Feature(handler) }
}

/// A command that runs under the global lock.
pub const fn global(name: &'static str, handler: FeatureHandler) -> ControlBinding {
    ControlBinding { name, class: Class::Global, handler: Dispatch::Feature(handler) }
}

/// One call of a feature's command.
pub struct FeatureCall<'c, 's> {
    pub server: Handle<'s>,
    pub client: &'c mut Client,
    /// The arguments, the command's name first.
    pub args: Args<'c>,
    pub row: &'static Row,
    pub(crate) executor: &'c mut Executor<'s>,
}

impl<'c, 's> FeatureCall<'c, 's> {
    pub(crate) fn new(Call { executor, client, args, row, .. }: Call<'c, 's>) -> Self {
        FeatureCall { server: executor.server.handle(), client, args, row, executor }
    }

    /// The feature of this type, if it is attached.
    pub fn feature<T: Feature>(&self) -> Option<&'s T> {
        self.executor.server.features.get()
    }

    /// The command's position in the table.
    pub fn id(&self) -> RowId {
        self.server.registry.by_fullname(self.row.fullname.as_bytes()).expect("it is running")
    }

    /// The control value in force.
    pub fn control(&mut self) -> Arc<Control> {
        self.executor.control()
    }

    /// Whether the command comes from the primary or from a file, and so must not be refused.
    pub fn obeys(&self) -> bool {
        self.executor.obeys()
    }

    /// The locks that the command holds.
    pub fn lease(&mut self) -> &mut Lease<'s> {
        &mut self.executor.lease
    }

    /// Delays the reply until all writes so far are durable, because it may reveal any of them.
    pub fn hold_reply(&mut self) {
        self.executor.hold(self.server.journal.end().0);
    }

    /// Propagates a write to replicas and the AOF, and counts it towards the save points.
    pub fn propagate(&mut self, db: DbIndex, args: &[&[u8]]) {
        self.executor.log(db, args, false);
        self.executor.scratch.count_dirty(1);
    }

    /// Publishes a new configuration. The command holds the global lock.
    pub fn set_config(&mut self, config: Config) {
        self.executor.publish_control(|control| *control = control.with_config(Arc::new(config)));
    }

    /// Runs a data command within a step that has its locks, and returns its reply.
    pub fn run_data(&mut self, id: RowId, args: Args<'_>, gather: Option<Gather>) -> Result<Reply, Error> {
        let (server, control) = (self.executor.server, self.executor.control());
        let Bound::Data(handler, _) = server.handlers.bound[id.index()] else { return Err(error::common::SYNTAX) };
        let (row, client, obeys) = (server.registry.row(id), &*self.client, self.executor.obeys());
        let usual = if obeys { &control.env_obeying } else { &control.env_no_block };
        let narrowed = admission::narrowed(&control, client, self.id(), self.row, self.args, usual);
        let env = Env { gather, ..narrowed.unwrap_or_else(|| Env::clone(usual)) };
        let mut reply = Reply { limit: client.out.limit, ..Reply::new(client.out.proto) };
        let blocked = self.executor.within(&control, client.db, |operation| {
            super::prepare(&mut operation.space, &control, &env, client, row.has(Flags::WRITE));
            operation.call(&OperationCall { row, handler, args, env: &env }, &mut reply)
        });
        debug_assert!(blocked.is_ok(), "its environment forbids blocking");
        reply.error_at(0).map(Error::foreign).map_or(Ok(reply), Err)
    }
}
