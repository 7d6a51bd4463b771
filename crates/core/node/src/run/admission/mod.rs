//! Admission: the checks that decide whether a command may run, such as authentication, ACLs, cluster redirection,
//! `maxmemory`, read-only replicas and `CLIENT PAUSE`.
//!
//! [`judge`] makes them in the same order as Redis, so that a command that fails several gets the same error.
//!
//! Redis has no equivalent of the last checks. They ask `control.authority` whether this server may serve data at all.
//! For example, a primary must not serve data while a failover may have replaced it.
//!
//! With synchronous replication (`durability replicated`), a write is *committed* once enough replicas have stored it.
//! A reply that depends on the write is not sent before then.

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

/// The result of the admission checks.
#[derive(Debug)]
pub enum Admission {
    /// Run the command.
    Run,
    /// Run this read, although too few replicas are available to commit writes. If it reads an uncommitted write, the
    /// client gets an error instead of the reply. The `Reason` says which error.
    ReadCommitted(Reason),
    /// Suspend the command until the pause ends.
    Pause,
    /// Reject the command with this error, and abort an open transaction.
    Refuse(Error),
    /// Reject the command because an ACL denies it, abort an open transaction, and add an entry to `ACL LOG`.
    Deny(Denied),
    /// Reply with this cluster error, such as `MOVED` or `CLUSTERDOWN`, and abort an open transaction.
    Redirect(Error),
}

/// The inputs of admission that are specific to one command, and so are not in [`Control`].
#[derive(Clone, Copy, Default)]
pub struct Circumstances {
    /// Memory usage is above `maxmemory`.
    pub out_of_memory: bool,
    /// This cluster primary has been out of contact with the other nodes for so long that a failover may have replaced
    /// it. (This *lease* is a time limit. It is unrelated to an executor's `lease`, which holds locks.)
    pub lease_has_expired: bool,
    /// `EXEC` is running this queued command, so only authentication and permissions are checked again.
    pub in_exec: bool,
    /// The flags that a script declares, which replace those in the command table.
    pub flags: Option<Flags>,
}

/// Whether the client is authenticated, or needs no password.
pub fn may_enter(control: &Control, client: &Client) -> bool {
    if unlikely(!client.auth.is_valid()) { login::is_open_to(control, client) } else { true }
}

/// Builds the input of an ACL check for a command.
pub fn asked<'a>(control: &Control, client: &Client, id: RowId, row: &'static Row, args: Args<'a>) -> Asked<'a> {
    // The conditions of EXEC are checked before any queued SELECT runs.
    let db = client.multi.as_ref().filter(|_| !is_exec(row)).map_or(client.db, |multi| multi.db);
    Asked { id, row, args, db: u32::from(db.0), databases: u32::from(control.env.databases) }
}

/// Restricts a command that reads keys by pattern, such as `SORT ... BY`, to the keys that the user's ACL allows.
/// Returns the restricted copy of `env`, or `None` if no restriction is needed.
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

/// Checks whether `enable-debug-command` allows this client to run this `DEBUG` subcommand.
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

/// Runs the admission checks for a command. The caller has checked its arity.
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
    // A Sentinel in protected mode treats remote clients as *guests*, which may run only a few commands.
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
        // The remaining checks were made for EXEC, on behalf of all its commands.
        return Admission::Run;
    }
    // The *group port* is an extra port on each node of a *group*: a primary and its replicas with built-in failover.
    // The other nodes relay its connections to the primary.
    if client.info.is(Flag::GroupPort)
        && let Some(admission) = group_port::judge(server, control, &client.info, row)
    {
        return admission;
    }
    let writes = flags.contains(Flags::WRITE);
    // In a restricted state, such as loading, EXEC is allowed only if all its queued commands are.
    let may_in = |flag: Flags| flags.contains(flag) && (!is_exec(row) || queue_all_have(client, flag));
    let has = |flag: Flags| flags.contains(flag) || is_exec(row) && queue_has(client, flag);
    let exec_writes = is_exec(row) && queue_has(client, Flags::WRITE);
    // Redirect a client with `CLIENT CAPA redirect` to the primary. A FAILOVER in progress may still be aborted, so the
    // client waits for its outcome.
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
        // A write that arrives during a pause, as in a coordinated failover, waits like the earlier ones. It is
        // redirected afterwards, or runs if the failover is aborted.
        Err(Refusal::ReadOnlyReplica { .. }) if is_held(control, client) => {}
        Err(refusal) => return Refuse(refusal.for_command()),
    }
    if writes && let Some(error) = server.refusal_for_older_copy(row, &args) {
        return Refuse(error);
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
    if unlikely(control.config.replication.moving_from.is_some()) && is_shut_out(client, row) {
        return Refuse(error::replication::MOVING);
    }
    // Replicas are exempt from pauses, so a client must not bypass a pause by registering as a replica.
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
    // Commands wait while their slot is being handed over to another node. `CLUSTER NODES` waits while it would show
    // imported slots that this node does not serve yet.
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
    // A replica that has discarded its data, for example in a full sync that then failed, would report every key as
    // missing. Synchronous replication must not return such a wrong answer. `is_damaged` means that a corrupt file has
    // prevented loading the data, which is handled below.
    if let Role::Replica { online: false, .. } = control.role
        && server.durability.is_on()
        && !control.is_damaged
        && is_on_data(server, client, row)
        && server.replication.with(|state| state.is_hollow())
    {
        return Refuse(error::common::loading(PRODUCT));
    }
    // Reject reads if this server is known to have missing or outdated keys.
    if let Some(error) = unlikely_some(read_check::read_error(server, control))
        && (read_check::reads_keys(row) || is_exec(row) && queue_has(client, Flags::READONLY))
        && !(client.info.is(Flag::ImportSource) && control.config.is_superseded())
    {
        return Refuse(error);
    }
    if unlikely(control.is_damaged)
        && control.cluster.is_some()
        && (needs_own_data(row) || is_on_data(server, client, row))
    {
        return Refuse(error::cluster::DAMAGED);
    }
    // Finally, ask whether this server may serve data. `Hold` means not yet, so the client waits.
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

/// The error that a primary returns to a Sentinel's `PING` when it wants to be replaced, because it has lost data or
/// its disk has stalled.
fn asks_for_failover(control: &Control) -> Option<Error> {
    match control.authority.on_writes() {
        Verdict::Hold(Reason::StaleData) => Some(error::replication::STALE_PRIMARY),
        Verdict::Hold(Reason::DiskStalled) => Some(error::common::DISK_STALLED),
        _ => None,
    }
}

/// Lets active-active replication pause or reject a command. It is the `owner` of the *shadows*: per-key metadata.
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

/// Whether `moving-from` refuses this command. Those with which tools and other nodes inspect or manage a server still work.
#[cold]
fn is_shut_out(client: &Client, row: &Row) -> bool {
    let uses_data = match &client.multi {
        Some(multi) if is_exec(row) => multi.reveals_data,
        _ if row.has(Flags::ADMIN) => false,
        _ => read_check::reads_keys(row) || row.has(Flags::WRITE) || row.is(Traits::RUNS_SCRIPT),
    };
    uses_data && !client.info.is(Flag::ImportSource)
}

/// Whether a command could overwrite the data files, or a replica's data, with this server's keyspace. If a damaged
/// file has prevented loading, it is rejected in cluster mode, and otherwise while this server may not serve data.
fn needs_own_data(row: &Row) -> bool {
    matches!(row.fullname, "save" | "bgsave" | "bgrewriteaof" | "sync" | "psync" | "durability|force")
        || row.fullname.starts_with("debug")
}

/// Whether this request is read-only, and propagates nothing.
fn only_reads(client: &Client, row: &Row, flags: Flags) -> bool {
    let has_effects = |flags: Flags| flags.intersects(Flags::WRITE.union(Flags::MAY_REPLICATE));
    match &client.multi {
        Some(multi) => multi.common.contains(Flags::READONLY) && !has_effects(multi.flags),
        None => (flags.contains(Flags::READONLY) || row.is(Traits::RUNS_SCRIPT)) && !has_effects(flags),
    }
}

/// Whether a command can read or change data. This includes the `CLUSTER` subcommands with which resharding tools list
/// a slot's keys and change its owner.
pub(crate) fn reveals_data(row: &Row) -> bool {
    row.has(Flags::READONLY)
        || row.has(Flags::WRITE)
        || row.is(Traits::RUNS_SCRIPT)
        || matches!(row.fullname, "function|list" | "function|dump")
        || matches!(row.fullname, "cluster|setslot" | "cluster|countkeysinslot" | "cluster|getkeysinslot")
}

/// Whether this request reads or changes data now, as opposed to being queued in a transaction.
pub(crate) fn is_on_data(server: &Server, client: &Client, row: &Row) -> bool {
    match &client.multi {
        // Even an empty transaction reveals whether its watched keys have changed.
        Some(multi) if is_exec(row) => client.watch.is_some() || multi.reveals_data,
        Some(_) => false,
        None if row.fullname.starts_with("function|") && is_copying_functions(server, row) => false,
        None => reveals_data(row),
    }
}

/// Whether a `FUNCTION` command may come from `redis-cli --cluster add-node`, which copies the cluster's functions to
/// the new node. Functions count as data, which synchronous replication serves only with a quorum of nodes. The tool
/// must also work where no quorum exists yet.
fn is_copying_functions(server: &Server, row: &Row) -> bool {
    match server.cluster.as_ref().map(|it| it.view().nodes().len()) {
        // This may be the new node, which has not joined yet.
        Some(1) => true,
        // The tool reads the functions from a cluster of two nodes, which has not formed its first quorum yet.
        Some(2) if !row.has(Flags::WRITE) => server.is_founding_group(),
        _ => false,
    }
}

/// Whether a command with these flags can change data. A script without a shebang can, although it is not flagged as a
/// write.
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

/// Whether a pause is active that suspends this client's writes.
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
