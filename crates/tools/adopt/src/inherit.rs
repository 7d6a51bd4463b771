//! The configuration that a Rubellite server inherits from the old server that it replaces.

use client::Address;
use command::family::Family;
use discovery::Fields;
use operate::config_file::quoted;
use operate::settings::{Settings, Told, ask, translate};

use crate::checks;
use crate::error::Result;
use crate::work::Work;

/// The settings of an old server, for the Rubellite server that replaces it.
pub fn settings(work: &Work, old: &Address, is_here: bool) -> Result<Settings> {
    let mut link = work.connect(old)?;
    let told = ask(&mut link, is_here)?;
    let mut settings = translate(&told);
    // After the switchover the old server is a replica, and Redis does not declare its modules.
    let modules = checks::modules(&mut link);
    let shared: Vec<String> = modules.into_iter().filter(|name| Family::named(name.as_bytes()).is_some()).collect();
    if !shared.is_empty() && link.info()?.get("valkey_version").is_none() {
        settings.text.push_str(&format!("redis-replica-modules {}\n", quoted(shared.join(" ").as_bytes())));
    }
    // The client-side caches of Jedis and redis-py refuse a server with another name.
    if Fields::of_reply(&link.try_ask(&["HELLO"])?).is("server", "redis") {
        settings.text.push_str("extended-redis-compatibility yes\n");
    }
    if let Some(auth) = login(work, &told) {
        settings.text.push_str(&auth);
    }
    Ok(settings)
}

/// As whom ours comes in at its primary: as the replicas of the deployment do, or else as we do.
fn login(work: &Work, told: &Told) -> Option<String> {
    let value = |names: [&str; 2]| {
        let found = told.settings.iter().find(|(name, value)| names.contains(&name.as_str()) && !value.is_empty());
        found.map(|(_, value)| value.clone())
    };
    let server = &work.access.server;
    let (user, password) = match value(["masterauth", "primaryauth"]) {
        Some(password) => (value(["masteruser", "primaryuser"]), password),
        None => (server.user.clone(), server.password.clone()?),
    };
    let mut text = format!("masterauth {}\n", quoted(&password));
    text.extend(user.map(|user| format!("masteruser {}\n", quoted(&user))));
    Some(text)
}
