//! What most users get wrong, but some intend. These notices are no problems, and do not change the exit code.

use client::Address;
use command::Flags;
use command::traits::Traits;
use discovery::Fields;

use super::Gravity::Advice;
use super::{Case, Check, Look, access, clients};
use crate::picture::{Server, order};
use crate::text::{bytes, listed};

pub const CHECKS: &[Check] = &[
    Check {
        name: "unsafe-defaults",
        gravity: Advice,
        title: "A server has defaults that do not suit production",
        why: "Without a password, anyone who can connect has all rights. Without a memory limit, the data grow until the OOM \
              killer ends the server. Without an AOF or a recovery log, a crash loses the writes since the last snapshot.",
        look: Look::Data(unsafe_defaults),
    },
    Check {
        name: "container-limit",
        gravity: Advice,
        title: "The container determines the memory limit",
        why: "Without maxmemory, maxmemory-policy applies at a share of the container's memory. By default it rejects writes.",
        look: Look::Data(container_limit),
    },
    Check {
        name: "writes-at-own-port",
        gravity: Advice,
        title: "Clients write at a member's own port",
        why: "They get READONLY after the next failover, unless they are Sentinel clients, which find the new primary.",
        look: Look::Data(writes_at_own_port),
    },
];

fn container_limit(server: &Server) -> Option<Case> {
    server.info.get("maxmemory_source")?;
    let (limit, whole) = (bytes(server.info.int("maxmemory")?), bytes(server.info.int("cgroup_memory_limit")?));
    Some(Case::new(format!("the limit is {limit}, the container has {whole}")).say("Set maxmemory to choose another."))
}

fn unsafe_defaults(server: &Server) -> Option<Case> {
    let is_cache = server.info.text("maxmemory_policy").starts_with("allkeys");
    let has_log = server.info.get("recovery_log_state").is_some_and(|state| state != "off");
    let settings = [
        (access::has_open_default(server) == Some(true), "no password", "requirepass <password>"),
        (server.info.is("maxmemory", "0"), "no memory limit", "maxmemory <bytes>"),
        (server.config.is("appendonly", "no") && !is_cache && !has_log, "no AOF", "appendonly yes"),
    ];
    let missing = Vec::from_iter(settings.iter().filter(|(is_missing, ..)| *is_missing));
    let fact = Vec::from_iter(missing.iter().map(|(_, lack, _)| *lack)).join(", ");
    let case = match missing.first()? {
        (_, "no password", _) => Case::new(fact).say("Clients and replicas need the password before you set it."),
        _ => Case::new(fact),
    };
    Some(missing.iter().fold(case, |case, (.., setting)| case.tell(server, &format!("CONFIG SET {setting}"))))
}

/// `CLIENT LIST` has only the last command of each connection.
fn writes_at_own_port(server: &Server) -> Option<Case> {
    let port = server.info.int("group_port").filter(|port| *port != 0 && server.is_member())?;
    let is_direct =
        |client: &Fields| Address::parse(client.text("laddr")).is_some_and(|at| i64::from(order(&at).1) != port);
    let writers = server.clients.iter().filter(|it| !it.text("flags").contains(['S', 'M']) && is_direct(it));
    let writers = Vec::from_iter(writers.filter(|client| may_write(client.text("cmd"))).map(clients::who));
    let remedy = format!("Point the others at the group port, {port}.");
    (!writers.is_empty()).then(|| Case::new(listed(&writers)).say(remedy))
}

fn may_write(name: &str) -> bool {
    command::table::rows().find(|row| row.fullname == name).is_some_and(|row| {
        let runs_script = row.is(Traits::RUNS_SCRIPT) && !row.has(Flags::READONLY);
        row.has(Flags::WRITE) || runs_script || name == "exec"
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::picture;
    use super::*;

    #[test]
    fn one_notice_names_each_missing_setting() {
        let fact = |example| unsafe_defaults(&picture(example).servers[0]).map(|case| case.fact);
        assert_eq!(fact(""), None);
        assert_eq!(fact("appendonly=no"), None, "a cache needs no AOF");
        let all = "user default on nopass ~* +@all; maxmemory:0; appendonly=no; maxmemory_policy:noeviction";
        assert_eq!(fact(all).unwrap(), "no password, no memory limit, no AOF");
        assert_eq!(fact("user default off nopass; maxmemory:0").unwrap(), "no memory limit");
    }

    #[test]
    fn a_limit_that_follows_from_the_container_is_shown() {
        let fact = |example: &str| container_limit(&picture(example).servers[0]).map(|case| case.fact);
        let limits = "maxmemory:600; cgroup_memory_limit:1000";
        assert_eq!(fact(limits), None);
        assert!(fact(&format!("{limits}; maxmemory_source:container")).unwrap().contains(&bytes(600)));
    }

    #[test]
    fn only_clients_that_write_at_the_own_port_are_named() {
        let is_named = |state: &str, client: &str| {
            let example = format!("group_state:{state}; group_port:17000; client addr=app:1 {client}");
            writes_at_own_port(&picture(&example).servers[0]).is_some_and(|case| case.fact == "app:1")
        };
        for command in ["set", "brpop", "evalsha", "fcall", "exec"] {
            assert!(is_named("member", &format!("laddr=[::1]:7000 cmd={command}")), "{command}");
            assert!(!is_named("member", &format!("laddr=h:17000 cmd={command}")), "{command}");
        }
        for rest in ["get", "eval_ro", "publish", "script|load", "NULL", "set flags=M"] {
            assert!(!is_named("member", &format!("laddr=h:7000 cmd={rest}")), "{rest}");
        }
        assert!(!is_named("unlisted", "laddr=h:7000 cmd=set"));
    }
}
