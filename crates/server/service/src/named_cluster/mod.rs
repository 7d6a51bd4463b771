//! The start of a node with `cluster NAME`: the checks that need its users and files.

pub(crate) mod lost_slots;

use std::path::Path;
use std::sync::Arc;

use acl::Users;
use cluster::View;
use config::Config;
use node::control::Control;
use persistence::load::peek;
use platform::Platform;
use statefile::DURABILITY;

/// Checks the first control value, and warns of weak settings. The error is for the log.
pub(crate) fn check_start(control: &Control, platform: &Platform) -> Result<(), &'static str> {
    let config = &control.config;
    check_login(config, &control.users)?;
    let begins_aof = config.aof.appendonly && !config.sources.names("appendonly") && !was_durable(config, platform);
    let is_own = |view: &Arc<View>| peek::is_snapshot_in_aof(&*platform.disk, config, view.me().id.as_bytes());
    if begins_aof
        && peek::hides_later_snapshot(&*platform.disk, config)
        && !control.cluster.as_ref().is_some_and(is_own)
    {
        return Err("the directory has an AOF and a later snapshot. cluster sets appendonly yes, which would ignore \
                    the snapshot. If the AOF is current, add appendonly yes. Otherwise move the AOF away");
    }
    crate::group::warn_of_weak_values(&*platform.host, config);
    Ok(())
}

/// Fails if the nodes would log in to each other as a shared user, whose next password an absent node would miss.
pub(crate) fn check_login(config: &Config, users: &Users) -> Result<(), &'static str> {
    let (security, default) = (&config.security, users.default_user());
    let is_open = default.nopass && default.on && default.is_free();
    match config.cluster.name.is_some() && security.shared_config && security.member_password.is_none() && !is_open {
        true => Err("cluster needs member-password, because the default user has a password or is restricted"),
        false => Ok(()),
    }
}

/// Makes the host name that `nodes.conf` has kept the value of `cluster-announce-hostname`.
pub(crate) fn restore_hostname(control: &mut Control) {
    if let Some(view) = control.cluster.as_ref().filter(|view| !view.me().hostname.is_empty()) {
        Arc::make_mut(&mut control.config).cluster.announce_hostname = Some(view.me().hostname.clone());
    }
}

/// Whether the node is the only one of its shard, so that none could replace its damaged files.
pub(crate) fn is_alone(control: &Control) -> bool {
    control.cluster.as_ref().is_some_and(|view| view.my_shard().count() == 1)
}

/// Whether the directory has been used with `durability replicated`.
pub(crate) fn was_durable(config: &Config, platform: &Platform) -> bool {
    platform.disk.len(Path::new(&DURABILITY.of_port(config.main_port()))).is_some()
}
