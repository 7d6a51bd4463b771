//! A node's side of a change: it shows its value, takes an offer, and confirms that the value will last.

use std::sync::Arc;

use authority::{Reason, Verdict};
use cluster::View;
use cluster_driver::agreement::{self, Stamp};
use cluster_driver::fanout::peers;
use journal::RecordKind;
use node::control::{Control, Pause, Role};
use node::replication::primary;
use node::run::Executor;
use node::run::admission::login;
use node::run::call::{Call, Done};
use node::run::task::ControlTask;
use platform::sockets::Peer;
use resp::Error;
use resp::error::config::shared as error;

use super::group_list;
use super::guards::{check_first_change, check_roles};
use super::protocol::{self, Purpose};
use super::state::SharedConfig;
use super::value::{Value, Version, digest};

/// How long an offer waits for its confirmation. It is less than [`protocol::TIMEOUT`].
const CONFIRM_MS: u64 = 2000;
const MAX_PAUSE_MS: u64 = 20;

/// The cluster that orders this node's changes. A node that is alone orders its own, even without slots.
pub(super) fn cluster(control: &Control) -> Option<&View> {
    control.cluster.as_deref().filter(|view| view.nodes().len() > 1)
}

/// Fails unless this node can take an offer, or pass it on to its primary. A primary that merely refuses writes can,
/// because the change may be the remedy.
pub(super) fn check_role(control: &Control) -> Result<(), Error> {
    let doubt = match (control.authority.on_writes().reason(), control.authority.on_data()) {
        (None, Verdict::Hold(reason) | Verdict::Refuse(reason @ Reason::CannotLead(_))) => {
            login::needs_roster(control).then_some(reason)
        }
        (reason, _) => reason,
    };
    let why = match control.role {
        _ if control.loading => Some(Reason::Loading.text()),
        _ if control.is_damaged => Some("a file of this member is damaged"),
        Role::Replica { online: false, .. } => Some("the link to the primary is down"),
        Role::Replica { .. } => cluster(control).map(|_| "it has become a replica"),
        Role::Primary if control.pause != Pause::None => Some("writes are paused"),
        Role::Primary => doubt.map(Reason::text),
    };
    why.map_or(Ok(()), |why| Err(error::not_now(why)))
}

/// This node's value, for a node that may build on it.
pub(super) fn saved_value(shared: &SharedConfig) -> Result<Arc<Value>, Error> {
    let value = shared.value();
    match shared.has_saved(value.version) {
        Ok(true) => Ok(value),
        Ok(false) => Err(error::not_now("the last change is being saved")),
        Err(why) => Err(error::not_now(&why)),
    }
}

/// `REPLCONF shared-config stamp for purpose`.
pub(crate) fn serve_question(call: &mut Call<'_, '_>, shared: &SharedConfig) -> Done {
    let (server, control) = (call.executor.server, call.executor.control());
    login::check_admin(server, &control, call.client)?;
    let value = match Purpose::parse(call.args.at(4)).ok_or(resp::error::common::SYNTAX)? {
        Purpose::Follow(id) if id != server.journal.history().id => return Err(error::OTHER_HISTORY),
        Purpose::Follow(_) => shared.value(),
        Purpose::Change => {
            check_role(&control).and(check_first_change(server, &shared.value())).and_then(|()| saved_value(shared))?
        }
        Purpose::Roles => check_roles(server).and_then(|()| saved_value(shared))?,
        Purpose::Start if control.lacks_users => return Err(error::not_now("its shared.state is damaged")),
        Purpose::Start => saved_value(shared)?,
    };
    let text = if value.version.stamp() == call.args.at(2) { String::new() } else { value.encode() };
    call.client.out.bulk(text.as_bytes());
    Ok(())
}

/// `SYNCCONFIG value [base]`.
pub(crate) fn serve_offer(call: &mut Call<'_, '_>) -> Done {
    if !call.is_resumed() {
        SharedConfig::of(call.executor.server).filter(|_| !call.executor.obeys()).ok_or(error::OFF)?;
        login::check_admin(call.executor.server, &call.executor.control(), call.client)?;
    }
    let args = call.args;
    call.run_task(|task| {
        let (value, base) = (Value::decode(args.at(1)), args.get(2).map(<[u8]>::to_vec));
        async move {
            let (stamp, mut reply) = (accept(&task, Arc::new(value?), base).await?, task.task().reply());
            reply.bulk(&stamp);
            Ok(reply)
        }
    })
}

/// Whether a primary replaces its value by an offer.
pub(super) fn takes(control: &Control, own: &Value, offered: &Value, base: Option<&Stamp>) -> bool {
    let is_newer = agreement::is_newer(&offered.version.stamp(), &own.version.stamp(), base);
    match (cluster(control), base) {
        _ if offered.is_empty() => false,
        (_, Some(base)) if base == protocol::RESTORE => offered.descends_from(own),
        (Some(view), _) if peers::has_slots(view) && offered.would_drop_users_of(own) => false,
        // The sender's cluster knows this new node before the node knows the cluster.
        (None, None) => own.is_empty(),
        (None, Some(base)) => own.version.stamp() == *base,
        (Some(view), None) => is_newer || !peers::has_slots(view) && offered.origin != own.origin,
        // The sender may have an outdated view of which node orders changes, and in which epoch.
        (Some(view), Some(_)) => {
            let orders = peers::owners(view).first() == Some(&view.my_index());
            is_newer && orders && offered.version.epoch >= view.me().config_epoch.0
        }
    }
}

/// Makes the replicas fetch the value. Returns the offset that they acknowledge once they have saved it.
pub(super) fn journal(executor: &mut Executor<'_>, shared: &SharedConfig) -> u64 {
    let server = executor.server;
    let offset = primary::append_record(server, RecordKind::SharedConfig, &shared.value().version.stamp());
    executor.flush_up_to(server.journal.end().0);
    offset
}

pub(super) enum Taken {
    No(Stamp),
    /// This is a replica of that primary.
    Elsewhere(Peer),
    /// Its record ends at this offset, in this generation of the role.
    At(u64, u64),
}

pub(super) fn take(executor: &mut Executor<'_>, value: Arc<Value>, base: Option<Stamp>) -> Result<Taken, Error> {
    let (server, control) = (executor.server, executor.control());
    let shared = SharedConfig::of(server).ok_or(error::OFF)?;
    check_role(&control)?;
    let own = shared.value();
    base.as_ref().map_or(Ok(()), |_| check_first_change(server, &own))?;
    if let Some(primary) = protocol::upstream(&control) {
        // This node has lost nothing: it has given up that value for its primary's.
        let is_restoration = base.as_deref() == Some(protocol::RESTORE);
        return Ok(if is_restoration { Taken::No(own.version.stamp()) } else { Taken::Elsewhere(primary) });
    }
    if !own.includes(value.version) {
        let (base, edited_users) = base.as_deref().map(protocol::split_base).unzip();
        if !takes(&control, &own, &value, base.as_ref()) {
            if value.version < own.version {
                shared.announcer.repeat();
            } else if cluster(&control).is_some() && value.would_drop_users_of(&own) {
                shared.note_conflict(server);
            }
            return Ok(Taken::No(own.version.stamp()));
        }
        // The first table replaces the users of every node, so it must derive from those of this one.
        if edited_users.flatten().is_some_and(|theirs| digest(&control.users) != theirs) {
            return Err(error::OTHER_USERS);
        }
        if base.is_some_and(|base| base != protocol::RESTORE) {
            group_list::check_offer(server, &control, &own, &value)?;
            if value.introduces_roles(&own) {
                check_roles(server)?;
            }
        }
        shared.install(executor, value)?;
        // A shared directive may have changed the role.
        if executor.control().is_replica() {
            return Err(error::pending("it has become a replica"));
        }
    }
    // A repeated offer gets a record too. Its commit shows that this node still leads.
    Ok(Taken::At(journal(executor, shared), server.replication.generation()))
}

/// What a value that was taken still waits for.
pub(super) fn awaited(executor: &mut Executor<'_>, version: Version, at: (u64, u64)) -> Result<Option<String>, Error> {
    let (server, control, (offset, generation)) = (executor.server, executor.control(), at);
    let shared = SharedConfig::of(server).ok_or(error::OFF)?;
    if server.replication.generation() != generation || !shared.value().includes(version) {
        return Err(error::pending("the role or the value of the primary has changed"));
    }
    if !shared.has_saved(version).map_err(|why| error::pending(&why))? {
        return Ok(Some("the disk has not answered".to_owned()));
    }
    if login::needs_roster(&control) {
        let is_committed = server.journal.committed.get().0 >= offset;
        return Ok((!is_committed).then(|| "the in-sync copies have not confirmed it".to_owned()));
    }
    let mut replicas = server.replication.replicas().into_iter();
    let late = replicas.find(|it| it.is_online() && it.announced().shares_config && it.acked() < offset);
    Ok(late.map(|replica| format!("the replica {} has not confirmed it", replica.name())))
}

/// Answers an offer.
pub(super) async fn accept(task: &ControlTask, value: Arc<Value>, base: Option<Stamp>) -> Result<Stamp, Error> {
    let (offered, of, version) = (value.clone(), base.clone(), value.version);
    let at = match task.step(move |executor, _| take(executor, offered, of)).await? {
        Taken::No(own) => return Ok(own),
        Taken::Elsewhere(primary) => {
            let request = peers::request_to(primary, &protocol::offer(&value, base.as_ref()), protocol::TIMEOUT);
            return peers::ask(task.task(), request).await;
        }
        Taken::At(offset, generation) => (offset, generation),
    };
    let began = task.task().millis();
    while let Some(what) = task.step(move |executor, _| awaited(executor, version, at)).await? {
        let waited = task.task().millis() - began;
        if waited > CONFIRM_MS {
            return Err(error::pending(&what));
        }
        task.task().sleep((1 + waited / 8).min(MAX_PAUSE_MS)).await;
    }
    Ok(version.stamp())
}
