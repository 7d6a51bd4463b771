//! Admission: whether a command may run. The checks are in the order of Redis, so that a command with two faults gets
//! the same error.

pub mod group_port;
pub mod guest;
pub mod limits;
pub mod login;
pub(crate) mod read_check;
pub(crate) mod reserve;
pub(crate) mod throttle;
pub mod write_check;

use acl::{Asked, Denied, User};
use authority::{Reason, Verdict};
use command::context::Env;
use command::registry::RowId;
use command::row::{Flags, Row};
use command::traits::{Permit, Traits};
use config::directives::security::DebugCommand;
use resp::args::Args;
use resp::error::{self, Error};
use resp::reply::Proto;
use session::{Client, Flag};
use structures::hint::{unlikely, unlikely_some};

use self::write_check::{Refusal, check_health, check_message, check_write, error_for};
use crate::cluster::route;
use crate::control::{Control, PRODUCT, Pause, PauseReason, Role};
use crate::feature::ShadowOwner;
use crate::server::Server;
use crate::watched;

/// What becomes of a command.
#[derive(Debug)]
pub enum Admission {
    /// It runs.
    Run,
    /// It is a read, and runs. If its reply would wait for a commit, the client gets the error for this reason instead.
    ReadCommitted(Reason),
    /// It waits for the end of the pause.
    Pause,
    /// The client gets this error; an open transaction is aborted.
    Refuse(Error),
    /// The same, because its user may not do this; that goes into the log of denials.
    Deny(Denied),
    /// It belongs to another node, or nowhere for now; an open transaction is aborted.
    Redirect(Error),
}

/// Circumstances of one command that are not in the control value.
#[derive(Clone, Copy, Default)]
pub struct Circumstances {
    /// Memory in use is above `maxmemory`.
    pub out_of_memory: bool,
    /// The other nodes of the cluster may have replaced this one.
    pub lease_has_expired: bool,
    /// The command comes from EXEC: the pause was asked for the transaction as a whole.
    pub in_exec: bool,
    /// What a script says of itself, in place of what the table says of its command.
    pub flags: Option<Flags>,
}

/// Whether a client need not say who it is: it has done so, or everybody is let in.
pub fn may_enter(control: &Control, client: &Client) -> bool {
    if unlikely(!client.auth.is_valid()) { login::is_open_to(control, client) } else { true }
}

/// A command as its user's rights are looked at.
pub fn asked<'a>(control: &Control, client: &Client, id: RowId, row: &'static Row, args: Args<'a>) -> Asked<'a> {
    let db = client.multi.as_ref().map_or(client.db, |multi| multi.db);
    Asked { id, row, args, db: u32::from(db.0), databases: u32::from(control.env.databases) }
}

/// What a command may depend on, when that is less than for others: one that reads by patterns, of a user that may not read
/// every key. Nothing for all the rest.
pub fn narrowed(
    control: &Control,
    client: &Client,
    id: RowId,
    row: &'static Row,
    args: Args<'_>,
    env: &Env,
) -> Option<Env> {
    if control.users.is_free(client.user) || !row.is(Traits::READS_BY_PATTERN) {
        return None;
    }
    let (user, asked) = (control.users.get(client.user), asked(control, client, id, row, args));
    if user.is_some_and(|user: &User| user.may_read_everything(&asked)) {
        return None;
    }
    let allowed = user.map(|user| user.readable_keys(&asked));
    let readable = move |key: &[u8]| allowed.as_ref().is_some_and(|allowed| allowed(key));
    let readable = Some(command::context::Readable(std::sync::Arc::new(readable)));
    Some(Env { named_keys_only: true, readable, ..env.clone() })
}

/// Whether a client may use DEBUG with these arguments.
fn may_debug(control: &Control, client: &Client, args: &Args<'_>) -> Result<(), Error> {
    let local = client.info.is_local();
    let allowed = match control.config.security.enable_debug_command {
        DebugCommand::No => false,
        DebugCommand::Yes => true,
        DebugCommand::Local => local,
        DebugCommand::Restricted => local && (control.is_harmless)(args.get(1).unwrap_or_default()),
    };
    allowed.ok_or_else(|| error::common::protected_command("DEBUG", "enable-debug-command"))
}

/// Judges a command. Arity has been checked.
#[inline]
pub fn judge(
    server: &Server,
    control: &Control,
    client: &Client,
    id: RowId,
    row: &'static Row,
    args: Args<'_>,
    how: &Circumstances,
) -> Admission {
    use Admission::Refuse;
    let flags = how.flags.unwrap_or(row.flags);
    if !flags.contains(Flags::NO_AUTH) && !may_enter(control, client) {
        return Refuse(login::required(control, client));
    }
    if unlikely(row.permit == Some(Permit::Debug))
        && let Err(error) = may_debug(control, client, &args)
    {
        return Refuse(error);
    }
    if unlikely(client.multi.is_some()) && !how.in_exec && flags.contains(Flags::NO_MULTI) {
        return Refuse(error::multi::not_in_multi(row.fullname));
    }
    if unlikely(!control.users.is_free(client.user))
        && let Err(denied) = control.users.check(client.user, &asked(control, client, id, row, args))
        && !(row.is(Traits::WRAPS_COMMANDS) && client.peer_link.is_some())
    {
        return Admission::Deny(denied);
    }
    if guest::is_guest(control, client) && !guest::may_run(row) {
        return Refuse(error::sentinel::GUEST);
    }
    if let Some(view) = unlikely_some(control.cluster.as_ref())
        && !how.in_exec
        && route::concerns(row)
        && let Err(error) = route::route(control, view, client, row, flags, args, how.lease_has_expired)
    {
        return Admission::Redirect(error);
    }
    if how.in_exec {
        // The rest was asked of EXEC, for all its commands at once.
        return Admission::Run;
    }
    if client.info.is(Flag::GroupPort)
        && let Some(admission) = group_port::judge(server, control, &client.info, row)
    {
        return admission;
    }
    let writes = flags.contains(Flags::WRITE);
    // What EXEC may do in a state in which only some commands may: what the last of its commands may.
    let may_in = |flag: Flags| flags.contains(flag) && (!is_exec(row) || queue_all_have(client, flag));
    let has = |flag: Flags| flags.contains(flag) || is_exec(row) && queue_has(client, flag);
    let exec_writes = is_exec(row) && queue_has(client, Flags::WRITE);
    // Who can go elsewhere is sent to the primary. While it is not certain who that is, it waits.
    if let Role::Replica { host, port, .. } = &control.role
        && client.info.is(Flag::CapaRedirect)
        && (has(Flags::WRITE) || has(Flags::READONLY) && !client.info.is(Flag::ReadOnly))
    {
        let failing_over = control.pauses[PauseReason::Failover as usize].what != Pause::None;
        return if failing_over { Admission::Pause } else { Refuse(error::common::redirect(host.as_bytes(), *port)) };
    }
    if unlikely(how.out_of_memory)
        && (flags.contains(Flags::DENYOOM) || is_exec(row) && queue_has(client, Flags::DENYOOM))
    {
        return Refuse(error::common::OOM);
    }
    if let Some(owner) = unlikely_some(server.features.shadows.as_ref())
        && let Some(admission) = ask_shadow_owner(&**owner, server, client, row, &args)
    {
        return admission;
    }
    let verdict = match () {
        () if writes || exec_writes => check_write(server, control),
        () if row.is(Traits::TELLS_HEALTH) && !control.is_replica() => check_health(server, control, client),
        () if unlikely(flags.contains(Flags::PUBSUB.union(Flags::MAY_REPLICATE))) => {
            check_message(control, args.get(1).unwrap_or_default())
        }
        () => Ok(()),
    };
    match verdict {
        Ok(()) | Err(Refusal::Held(_)) => {}
        // A write that arrives while a coordinated failover is paused waits like the earlier ones: it will be redirected, or run
        // if the failover is aborted.
        Err(Refusal::ReadOnlyReplica { .. }) if is_held(control, client) => {}
        Err(refusal) => return Refuse(refusal.for_command()),
    }
    if row.is(Traits::TELLS_HEALTH)
        && let Some(error) = asks_for_failover(control)
        && watched::is_sentinel(&client.info)
    {
        return Refuse(error);
    }
    if client.is_subscribed() && client.out.proto == Proto::Resp2 && !row.is(Traits::WHILE_SUBSCRIBED) {
        return Refuse(error::common::not_in_pubsub(row.fullname));
    }
    if let Role::Replica { online: false, .. } = control.role
        && !control.config.replication.replica_serve_stale_data
        && !may_in(Flags::STALE)
    {
        return Refuse(error::common::MASTERDOWN);
    }
    if unlikely(control.loading) && !may_in(Flags::LOADING)
        || unlikely(control.async_loading) && has(Flags::NO_ASYNC_LOADING)
    {
        return Refuse(error::common::loading(PRODUCT));
    }
    // A pause must not be got round by calling oneself a replica, whom it does not concern.
    if client.info.is(Flag::Replica) && (has(Flags::WRITE) || has(Flags::MAY_REPLICATE) || has(Flags::READONLY)) {
        return Refuse(error::replication::REPLICA_KEYSPACE);
    }
    if unlikely(control.pause != Pause::None) && !how.in_exec && !client.info.is(Flag::Replica) && !client.debugs {
        let waits = control.pause == Pause::All
            || writes
            || flags.contains(Flags::MAY_REPLICATE)
            || exec_writes
            || is_exec(row) && queue_has(client, Flags::MAY_REPLICATE);
        let queued = client.multi.is_some() && !is_exec(row);
        if waits && !queued {
            return Admission::Pause;
        }
    }
    if let Some(view) = unlikely_some(control.cluster.as_ref()).filter(|view| view.has_handovers()) {
        let is_held = match &server.cluster {
            _ if route::concerns(row) => route::is_held(control, view, client, row, flags, args),
            Some(node) if row.fullname == "cluster|nodes" && !how.in_exec => Ok(node.is_saving_claim(view)),
            _ => Ok(false),
        };
        match is_held {
            Ok(false) => {}
            Ok(true) => return Admission::Pause,
            Err(error) => return Admission::Redirect(error),
        }
    }
    // After a failed cut or full sync, a durable replica would report every key as missing.
    if let Role::Replica { online: false, .. } = control.role
        && server.durability.is_on()
        && !control.is_damaged
        && is_on_data(server, client, row)
        && server.replication.with(|state| state.is_hollow())
    {
        return Refuse(error::common::loading(PRODUCT));
    }
    if let Some(error) = unlikely_some(read_check::read_error(server, control))
        && (read_check::reads_keys(row) || is_exec(row) && queue_has(client, Flags::READONLY))
    {
        return Refuse(error);
    }
    if unlikely(control.is_damaged)
        && control.cluster.is_some()
        && (needs_own_data(row) || is_on_data(server, client, row))
    {
        return Refuse(error::cluster::DAMAGED);
    }
    if unlikely(matches!(control.authority.on_writes(), Verdict::Hold(_))) && starts_to_write(client, row, flags) {
        return Admission::Pause;
    }
    match control.authority.on_data() {
        Verdict::Open => Admission::Run,
        _ if control.is_damaged && needs_own_data(row) => Refuse(error::group::WAITING),
        _ if !is_on_data(server, client, row) => Admission::Run,
        Verdict::Hold(_) => Admission::Pause,
        Verdict::Refuse(reason) if reason.allows_committed_reads() && only_reads(client, row, flags) => {
            Admission::ReadCommitted(reason)
        }
        Verdict::Refuse(reason) => Refuse(error_for(reason)),
    }
}

/// The error with which a primary that wants to be replaced answers the `PING` of its Sentinels.
fn asks_for_failover(control: &Control) -> Option<Error> {
    match control.authority.on_writes() {
        Verdict::Hold(Reason::StaleData) => Some(error::replication::STALE_PRIMARY),
        Verdict::Hold(Reason::DiskStalled) => Some(error::common::DISK_STALLED),
        _ => None,
    }
}

#[inline(never)]
fn ask_shadow_owner(
    owner: &dyn ShadowOwner,
    server: &Server,
    client: &Client,
    row: &Row,
    args: &Args<'_>,
) -> Option<Admission> {
    match owner.verdict(Some(row)) {
        Verdict::Hold(_) if is_on_data(server, client, row) => Some(Admission::Pause),
        Verdict::Refuse(reason) if is_on_data(server, client, row) => Some(Admission::Refuse(error_for(reason))),
        _ => owner.refusal(row, args).map(Admission::Refuse),
    }
}

/// Whether a command would let the keyspace replace the files, or the data of other servers.
fn needs_own_data(row: &Row) -> bool {
    matches!(row.fullname, "save" | "bgsave" | "bgrewriteaof" | "sync" | "psync" | "durability|force")
        || row.fullname.starts_with("debug")
}

/// Whether this request has no effect but its reply.
fn only_reads(client: &Client, row: &Row, flags: Flags) -> bool {
    let has_effects = |flags: Flags| flags.intersects(Flags::WRITE.union(Flags::MAY_REPLICATE));
    match &client.multi {
        Some(multi) => multi.common.contains(Flags::READONLY) && !has_effects(multi.flags),
        None => (flags.contains(Flags::READONLY) || row.is(Traits::RUNS_SCRIPT)) && !has_effects(flags),
    }
}

/// Whether a command can read or change data. What a resharding tool decides by counts too.
pub(crate) fn reveals_data(row: &Row) -> bool {
    row.has(Flags::READONLY)
        || row.has(Flags::WRITE)
        || row.is(Traits::RUNS_SCRIPT)
        || matches!(row.fullname, "function|list" | "function|dump")
        || matches!(row.fullname, "cluster|setslot" | "cluster|countkeysinslot" | "cluster|getkeysinslot")
}

/// Whether this request does so now, as opposed to being queued in a transaction.
pub(crate) fn is_on_data(server: &Server, client: &Client, row: &Row) -> bool {
    match &client.multi {
        // Any transaction reveals whether its watched keys have changed.
        Some(multi) if is_exec(row) => client.watch.is_some() || multi.reveals_data,
        Some(_) => false,
        None if row.fullname.starts_with("function|") && is_copying_functions(server, row) => false,
        None => reveals_data(row),
    }
}

/// `add-node` copies the functions to a node before it joins, and so before it can have witnesses. It reads them from a cluster that
/// may be too small to have had any.
fn is_copying_functions(server: &Server, row: &Row) -> bool {
    match server.cluster.as_ref().map(|it| it.view().nodes().len()) {
        Some(1) => true,
        Some(2) if !row.has(Flags::WRITE) => server.is_founding_group(),
        _ => false,
    }
}

/// Whether a command with these flags can change data. A script without a shebang can, although it is not flagged as a write.
pub(crate) fn may_write(row: &Row, flags: Flags) -> bool {
    flags.contains(Flags::WRITE) || row.is(Traits::RUNS_SCRIPT) && flags.contains(Flags::MAY_REPLICATE)
}

/// Whether this request can change data now, as opposed to being queued in a transaction.
fn starts_to_write(client: &Client, row: &Row, flags: Flags) -> bool {
    match &client.multi {
        Some(multi) => is_exec(row) && multi.may_write,
        None => may_write(row, flags),
    }
}

/// Whether the writes of a client wait for the end of a pause.
fn is_held(control: &Control, client: &Client) -> bool {
    control.pause != Pause::None && !client.info.is(Flag::Replica)
}

fn is_exec(row: &Row) -> bool {
    row.is(Traits::RUNS_QUEUE)
}

fn queue_all_have(client: &Client, flag: Flags) -> bool {
    client.multi.as_ref().is_none_or(|multi| multi.common.contains(flag))
}

fn queue_has(client: &Client, flag: Flags) -> bool {
    client.multi.as_ref().is_some_and(|multi| multi.flags.contains(flag))
}
