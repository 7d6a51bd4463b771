//! Refusals that keep an operator's mistake from stopping writes or from reviving users.

use acl::{Declared, User, Users};
use cluster_driver::fanout::peers;
use command::registry::Registry;
use config::Config;
use node::server::Server;
use node::server::files::Stored;
use resp::Error;
use resp::error::config::shared as error;
use statefile::SHARED;

use super::retired::{self, Retired};
use super::value::{Value, table};

/// Fails if a first change would drop an in-sync copy from the roster, because that copy does not share.
pub(super) fn check_first_change(server: &Server, own: &Value) -> Result<(), Error> {
    if !own.is_empty() {
        return Ok(());
    }
    let is_member = |id| server.durability.with(|state, _| state.member_copy(id)).flatten().is_some();
    let mut replicas = server.replication.replicas().into_iter();
    let other = replicas.find(|it| !it.announced().shares_config && is_member(it.id()));
    other.map_or(Ok(()), |replica| Err(error::copy_not_sharing(&replica.name())))
}

/// Fails if a node that shares could not follow a value with roles.
pub(super) fn check_roles(server: &Server) -> Result<(), Error> {
    let older = server.older_node(|replica| replica.announced().shares_config);
    older.map_or(Ok(()), |node| Err(resp::error::replication::older_node(&node, "ACL roles")))
}

/// Why the deployment could not commit if this directive were shared with the value that it has in `next`.
pub(super) fn stops_commits(server: &Server, next: &Config, directive: &str) -> Option<String> {
    if !server.durability.is_on() {
        return None;
    }
    let (control, it) = (server.control.load(), &next.replication);
    match directive {
        "maxmemory" | "replica-ignore-maxmemory" if !it.replica_ignore_maxmemory && next.memory.maxmemory > 0 => Some(
            "with a maxmemory and replica-ignore-maxmemory no, replicas may evict keys by themselves, so none would \
             count as an in-sync copy"
                .to_owned(),
        ),
        "durability-min-copies" | "group" => {
            let shards =
                control.cluster.as_deref().filter(|_| next.cluster.name.is_some()).and_then(|view| {
                    peers::owners(view).into_iter().map(|owner| 1 + view.replicas(owner).count()).min()
                });
            let group = next.group.list.as_ref().map(|list| (list.members.len(), "the group has"));
            let (size, what) = group.or(shards.map(|size| (size, "the smallest shard has")))?;
            let copies = it.durability_min_copies as usize;
            (copies > size)
                .then(|| format!("durability-min-copies {copies} needs more servers than the {size} that {what}"))
        }
        _ => None,
    }
}

/// Fails if an `ACL LOAD` would undo a change to a `shared` user that this node's file has missed. That is so if the
/// `loaded` file says the same of the user as when the node last read or wrote it (`stored`), and `shared` does not.
pub(super) fn check_load(stored: &Users, loaded: &Users, shared: &Users) -> Result<(), Error> {
    let is_stale = |name: &[u8]| {
        let [stored, loaded, shared] = [stored, loaded, shared].map(|users| users.entry(name).map(Declared::of));
        loaded == stored && loaded != shared
    };
    let stale = loaded.entries().chain(shared.entries()).map(User::key).find(|key| is_stale(key));
    stale.map_or(Ok(()), |key| Err(error::stale_acl_file(&key)))
}

/// Fails if the `loaded` users of an `ACL LOAD` have a retired password that the `current` ones lack, or a deleted user
/// without a new password.
pub(super) fn check_revival(retired: &Retired, loaded: &Users, current: &Users) -> Result<(), Error> {
    for Declared { name, rules } in table(loaded) {
        let before = current.entry(&name).map(Declared::of);
        let added = retired::extra_passwords(&name, &rules, before.as_ref().map_or(&[], |it| &it.rules));
        if added.iter().any(|tag| retired.has(*tag)) {
            return Err(error::retired_password(&name));
        }
        if before.is_none() && added.is_empty() && retired.has(retired::user_tag(&name)) {
            return Err(error::deleted_user(&name));
        }
    }
    Ok(())
}

/// Fails unless a node without `shared-config yes` has, in its `own` files, the users of the state `file` that it is
/// about to ignore. The error is for the log.
pub(super) fn check_off(file: Result<Value, String>, own: &Stored, registry: &Registry) -> Result<(), String> {
    let applied = file.and_then(|value| value.apply(&own.config, &own.users, registry).map_err(|why| why.to_string()));
    let problem = match applied {
        Ok((_, users)) if table(&users) == table(&own.users) => return Ok(()),
        Ok(_) => {
            "has other users than this node's own files. Start with shared-config yes and save the users with ACL \
                  SAVE or CONFIG REWRITE"
                .to_owned()
        }
        Err(why) => format!("may have users and cannot be used: {why}. Replace it with the copy of another node"),
    };
    let name = SHARED.name;
    Err(format!(
        "Shared configuration: shared-config is off, but {name} {problem}, or delete {name} to discard its users"
    ))
}
