//! A client's change, on whichever node it arrives.
//!
//! ```text
//!   read the newest value ─► edit it ─► publish it ─► every owner has confirmed: reply
//!            ▲──── another change came first, or a node cannot answer now ────┘
//! ```
//!
//! A later attempt edits again only if the newest value does not descend from the one that an earlier attempt has made.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use cluster_driver::agreement::{self, Owner, Stamp, Subject, Words};
use cluster_driver::fanout::peers;
use command::row::Row;
use config::{Config, Effect};
use node::control::{Control, Role};
use node::run::Executor;
use node::run::call::{Call, Done};
use node::run::task::{ControlTask, Task};
use parking_lot::Mutex;
use platform::sockets::Peer;
use resp::args::OwnedArgs;
use resp::error::config::shared as error;
use resp::{Error, Reply};

use super::accept::{self, check_role};
use super::edit::Edit;
use super::protocol::{self, Purpose};
use super::state::SharedConfig;
use super::value::{self, Value, Version, digest};
use super::{group_list, guards, local};

/// After so long a change is reported as failed.
const DEADLINE_MS: u64 = 10_000;
const MAX_PAUSE_MS: u64 = 100;
/// How long a server gets to find itself in a new `group` list, and to save that.
const ENTRY_MS: u64 = 5_000;

/// Whether a command changes the deployment instead of this node.
pub(crate) fn applies(call: &Call<'_, '_>) -> bool {
    SharedConfig::of(call.executor.server).is_some() && !call.executor.obeys()
}

/// The whole handler of such a command.
pub(crate) fn change(call: &mut Call<'_, '_>, edit: Edit) -> Done {
    if call.executor.in_exec() {
        return Err(error::IN_MULTI);
    }
    let (row, args) = (call.row, call.args);
    let is_entering = group_list::is_entering(&call.executor.control());
    call.run_task(|task| {
        let command = Arc::new(Command { edit, row, args: args.to_owned_args() });
        Change { task, command, progress: Mutex::default() }.run(is_entering)
    })
}

struct Command {
    edit: Edit,
    row: &'static Row,
    args: OwnedArgs,
}

impl Command {
    /// The directives of a `CONFIG SET`.
    fn names(&self) -> impl Iterator<Item = &[u8]> {
        let args = self.args.as_args();
        (2..args.len()).step_by(2).map(move |at| args.at(at))
    }

    fn sets_group(&self) -> bool {
        matches!(self.edit, Edit::Set) && self.names().any(|it| it.eq_ignore_ascii_case(group_list::NAME.as_bytes()))
    }

    /// Adds the way out to the error of a `CONFIG SET` that the deployment cannot take now.
    fn advise(&self, why: Error) -> Error {
        let can_override = matches!(self.edit, Edit::Set) && self.names().all(|name| value::shared(name).is_ok());
        if can_override { error::try_set_local(&why) } else { why }
    }
}

struct Change {
    task: ControlTask,
    command: Arc<Command>,
    progress: Mutex<Progress>,
}

#[derive(Clone, Default)]
struct Progress {
    /// The version that was offered last, and the reply that goes with it.
    made: Option<(Version, Option<i64>)>,
    /// An offer was not refused.
    may_have_applied: bool,
    /// The node that orders changes has the last one.
    has_applied: bool,
    last_error: Option<Error>,
}

/// The nodes that a change goes to.
pub(super) struct Nodes {
    pub owners: Vec<Owner>,
    /// The primaries without slots. They need not confirm.
    others: Vec<Owner>,
    /// The configuration epoch of the first owner.
    pub epoch: u64,
}

impl Nodes {
    pub fn of(control: &Control) -> Result<Nodes, Error> {
        let config = &control.config;
        let Some(view) = accept::cluster(control) else {
            check_role(control)?;
            let owner = match protocol::upstream(control) {
                Some(peer) => Owner { peer, is_me: false },
                None => Owner { peer: Peer::default(), is_me: true },
            };
            return Ok(Nodes { owners: vec![owner], others: Vec::new(), epoch: 0 });
        };
        let ids = Vec::from_iter(peers::owners(view).into_iter().map(|at| view.node(at)));
        let epoch = ids.first().ok_or_else(|| error::not_now("no node owns a slot"))?.config_epoch.0;
        let others = view.nodes().iter().filter(|it| it.is_primary && !it.failed && ids.iter().all(|o| o.id != it.id));
        let others = others.map(|node| Owner { peer: peers::peer(config, node), is_me: node.id == view.me().id });
        Ok(Nodes { owners: agreement::owners(config, view), others: others.collect(), epoch })
    }
}

/// Whether another attempt may succeed.
fn is_transient(error: &Error) -> bool {
    matches!(error.code(), b"TRYAGAIN" | b"UNCONFIRMED" | b"CLUSTERDOWN" | b"LOADING" | b"BUSY")
}

impl Change {
    async fn run(self, is_entering: bool) -> Result<Reply, Error> {
        let deadline = self.task().millis() + DEADLINE_MS;
        let mut attempts = pin!(self.attempts());
        let in_time = poll_fn(|context| match self.task().millis() < deadline {
            true => attempts.as_mut().poll(context),
            false => Poll::Ready(Err(self.progress.lock().last_error.take().unwrap_or(error::CONTENDED))),
        });
        let result = in_time.await;
        if result.is_ok() && is_entering && self.command.sets_group() {
            self.await_entry().await?;
        }
        let (progress, mut reply) = (self.progress.lock().clone(), self.task().reply());
        match result {
            Ok(Some(count)) => reply.integer(count),
            Ok(None) => reply.ok(),
            Err(why) if progress.has_applied => return Err(error::unconfirmed(&why)),
            Err(why) if progress.may_have_applied => return Err(self.command.advise(error::unknown_outcome(&why))),
            Err(why) if is_transient(&why) => return Err(self.command.advise(error::not_applied(&why))),
            Err(why) => return Err(why),
        }
        Ok(reply)
    }

    /// A server that shares its configuration becomes a member only when an address of the list has led to it.
    async fn await_entry(&self) -> Result<(), Error> {
        let deadline = self.task().millis() + ENTRY_MS;
        loop {
            let check = self.task.step(|executor, _| group_list::check_entered(executor.server, &executor.control()));
            let entered = check.await;
            if entered.is_ok() || self.task().millis() >= deadline {
                return entered;
            }
            self.task().sleep(MAX_PAUSE_MS).await;
        }
    }

    async fn attempts(&self) -> Result<Option<i64>, Error> {
        let mut pause_ms = 2;
        let (version, count) = loop {
            match self.attempt().await {
                Ok(made) => break made,
                Err(why) if is_transient(&why) => self.progress.lock().last_error = Some(why),
                Err(why) => return Err(why),
            }
            self.task().sleep(pause_ms).await;
            pause_ms = (pause_ms + pause_ms / 2).min(MAX_PAUSE_MS);
        };
        // The primary does not wait for every replica, but the client expects the change where it has made it.
        for _ in 0..MAX_PAUSE_MS {
            if !self.task.step(move |executor, _| is_catching_up(executor, version)).await {
                break;
            }
            self.task().sleep(2).await;
        }
        let command = self.command.clone();
        self.task.step(move |executor, _| conclude(executor, &command)).await?;
        Ok(count)
    }

    async fn attempt(&self) -> Result<(Version, Option<i64>), Error> {
        let nodes = self.task.step(|executor, _| Nodes::of(&executor.control())).await?;
        let (base, _) = agreement::newest(self, &nodes.owners).await?;
        let before = self.progress.lock().clone();
        let made = before.made.filter(|(version, _)| base.includes(*version));
        let (command, from, epoch) = (self.command.clone(), base.clone(), nodes.epoch);
        let edited = self.task.step(move |executor, client| {
            let (mut value, count) = match made {
                Some((_, count)) => (Value::clone(&from), count),
                None => command.edit.apply(executor, client, (command.row, command.args.as_args()), &from)?,
            };
            value.succeed(&from, epoch, || executor.server.host.entropy())?;
            let is_first_table = from.users.is_empty() && !value.users.is_empty();
            Ok::<_, Error>((Arc::new(value), count, is_first_table.then(|| digest(&executor.control().users))))
        });
        let (value, count, own_users) = edited.await?;
        if value.introduces_roles(&base) {
            self.check_roles(&nodes.owners, base.version).await?;
        }
        let now = made.unwrap_or((value.version, count));
        *self.progress.lock() =
            Progress { made: Some(now), may_have_applied: true, has_applied: made.is_some(), ..before.clone() };
        let base = protocol::base(base.version, own_users.as_deref());
        let published = agreement::publish(self, &nodes.owners, &value, &base).await;
        if let Err(why) = &published
            && (why.text() == error::OTHER_USERS.text() || resp::error::group::is_refusal(why))
        {
            *self.progress.lock() = before;
            return Err(why.clone());
        }
        let note = |why: &Error| self.progress.lock().has_applied |= why.code() == b"UNCONFIRMED";
        let Some(results) = published.inspect_err(note)? else {
            *self.progress.lock() = before;
            return Err(error::CONTENDED);
        };
        self.progress.lock().has_applied = true;
        agreement::offer(self, &nodes.others, &value, None).await;
        for has_taken in results {
            has_taken?.then_some(()).ok_or(error::CONTENDED)?;
        }
        Ok(now)
    }

    /// Fails unless every owner and its replicas know roles. One that does not would refuse all later changes too.
    async fn check_roles(&self, owners: &[Owner], known: Version) -> Result<(), Error> {
        let question = protocol::question(Some(known), Purpose::Roles);
        for Owner { peer, is_me } in owners {
            if *is_me {
                self.task.step(|executor, _| guards::check_roles(executor.server)).await?;
                continue;
            }
            let answer = peers::ask(self.task(), peers::request_to(peer.clone(), &question, protocol::TIMEOUT)).await;
            answer.map_err(|why| Self::explain(peer, protocol::roles_refusal(peer, why)))?;
        }
        Ok(())
    }
}

fn is_catching_up(executor: &mut Executor<'_>, version: Version) -> bool {
    let lacks_it = SharedConfig::of(executor.server).is_some_and(|shared| shared.value().version < version);
    lacks_it && matches!(executor.control().role, Role::Replica { online: true, .. })
}

/// What a confirmed change does on the client's node alone.
fn conclude(executor: &mut Executor<'_>, command: &Command) -> Result<(), Error> {
    note_requirepass(executor, command);
    match &command.edit {
        Edit::Set => local::end(executor, command.names())?,
        Edit::LoadUsers(_, users) => {
            executor.server.files.stored.lock().users = users.clone();
            SharedConfig::note_loaded(executor);
        }
        _ => {}
    }
    Ok(())
}

/// The value has only the hash of `requirepass`. The node on which it was set shows the directive as well.
fn note_requirepass(executor: &mut Executor<'_>, command: &Command) {
    let args = command.args.as_args();
    let is_password =
        |at: &usize| config::directives::find(args.at(*at)).is_some_and(|it| it.effect == Effect::Password);
    if matches!(command.edit, Edit::Set)
        && let Some(at) = (2..args.len()).step_by(2).find(is_password)
    {
        let mut config = Config::clone(&executor.control().config);
        config.security.requirepass = Some(args.at(at + 1).to_vec()).filter(|password| !password.is_empty());
        executor.publish_control(|control| control.config = Arc::new(config));
    }
}

impl Subject for Change {
    type Value = Value;

    fn task(&self) -> &Task {
        self.task.task()
    }

    fn timeout(&self) -> Duration {
        protocol::TIMEOUT
    }

    fn stamp(value: &Value) -> Stamp {
        value.version.stamp()
    }

    async fn own(&self) -> Result<Arc<Value>, Error> {
        let own = |executor: &mut Executor<'_>| {
            check_role(&executor.control())?;
            let shared = SharedConfig::of(executor.server).ok_or(error::OFF)?;
            guards::check_first_change(executor.server, &shared.value())?;
            accept::saved_value(shared)
        };
        self.task.step(move |executor, _| own(executor)).await
    }

    fn question(known: Option<&Value>) -> Words {
        protocol::question(known.map(|it| it.version), Purpose::Change)
    }

    async fn decode(&self, reply: Vec<u8>) -> Result<Value, Error> {
        Value::decode(&reply)
    }

    fn offer(value: &Value, base: Option<&Stamp>) -> Words {
        protocol::offer(value, base)
    }

    async fn accept(&self, value: Arc<Value>, base: Option<Stamp>) -> Result<Stamp, Error> {
        accept::accept(&self.task, value, base).await
    }

    fn explain(peer: &Peer, why: Error) -> Error {
        let node = format!("{}:{}", peer.host, peer.port);
        match why {
            _ if protocol::is_not_shared(why.text()) => error::not_sharing(&node),
            _ if matches!(why.code(), b"TRYAGAIN" | b"UNCONFIRMED") => error::at_node(&node, &why),
            _ => why,
        }
    }

    /// Every owner has each acknowledged change. So a revocation reaches the others while one shard is down.
    fn may_skip(error: &Error) -> bool {
        is_transient(error)
    }
}
