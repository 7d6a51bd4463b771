//! The configuration and the users of a member's Sentinel, which follow those of its server.
//!
//! Every user keeps its name and passwords, and has only the rights of discovery. `_member` has all. Without a
//! `member-password` any client can administer the server, so every user has all rights here too.

use acl::{Declared, User, Users};
use command::registry::Registry;
use config::{Config, Share};
use node::run::admission::guest::DISCOVERY;

/// What a client needs besides [`DISCOVERY`].
const SESSION: &[&str] = &[
    "acl|whoami",
    "client|capa",
    "client|getname",
    "client|id",
    "client|info",
    "client|setinfo",
    "client|setname",
    "command",
    "info",
    "ping",
    "psubscribe",
    "punsubscribe",
    "role",
    "subscribe",
    "unsubscribe",
];

/// The Sentinel's configuration, from that of its `server`.
pub(super) fn config(server: &Config) -> Config {
    let mut config = Config { network: server.network.clone(), tls: server.tls.clone(), ..Config::default() };
    let port = server.group_sentinel_port().unwrap_or_default();
    let has_tls = server.tls.replication && server.tls.port != 0;
    (config.network.port, config.tls.port) = if has_tls { (0, port) } else { (port, 0) };
    (config.network.unixsocket, config.network.timeout) = (None, 0);
    config.security.member_password.clone_from(&server.security.member_password);
    config.challenges.clone_from(&server.challenges);
    config.general.extended_redis_compatibility = server.general.extended_redis_compatibility;
    config.general.dir.clone_from(&server.general.dir);
    let clients = &mut config.clients;
    (clients.maxclients, clients.per_address) = (server.clients.maxclients, server.clients.per_address);
    // These clients need no login, and share the process's memory with the data.
    (clients.client_query_buffer_limit, clients.proto_max_bulk_len) = (1 << 20, 1 << 20);
    clients.maxmemory_clients = Share::Bytes((32 << 20) + 8192 * u64::from(clients.maxclients));
    config.snapshot.save.clear();
    config
}

/// The Sentinel's users, in the places of its `present` ones, from the `config` and the `users` of its server.
pub(super) fn users(present: &Users, config: &Config, users: &Users, registry: &Registry) -> Users {
    let known = SESSION.iter().chain(DISCOVERY).filter(|name| registry.by_fullname(name.as_bytes()).is_some());
    let rights = match config.security.member_password {
        Some(_) => Vec::from_iter(known.map(|name| format!("+{name}").into_bytes())),
        None => vec![b"+@all".to_vec()],
    };
    let declare = |user: &User| {
        let flags = [(user.on, "on"), (user.nopass, "nopass"), (true, "allchannels")];
        let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag.as_bytes().to_vec());
        let passwords = user.passwords().iter().map(|hash| [&b"#"[..], &hash.hex()].concat());
        Declared { name: user.name.clone(), rules: flags.chain(passwords).chain(rights.iter().cloned()).collect() }
    };
    let declared = Vec::from_iter(users.iter().map(declare));
    let own = present.replaced_by(&declared, node::users::vocabulary(config, registry));
    let own = node::users::with_member(&own.expect("the rules name known commands and existing users"), config);
    own.with_gate(users.is_gated()).with_anonymous(!config.group.discovery_login)
}
