//! The configuration that a Rubellite server inherits from the old server that it replaces.

use client::Address;
use command::family::Family;
use config::directives::snapshot::RedisVersion;
use discovery::Fields;
use operate::config_file::quoted;
use operate::link::Link;
use operate::settings::{Settings, Told, ask, translate};

use crate::checks;
use crate::deployment::Kind;
use crate::error::Result;
use crate::work::Work;

/// The directive and value which declare that all Redis replicas have set member TTLs.
const COMPATIBLE_WITH: &str = "rdb-compatible-with";
const REDIS_8_12: &str = "redis-8.12";

/// The settings of an old server on this host, for the Rubellite server that replaces it.
pub fn settings(work: &Work, old: &Address) -> Result<Settings> {
    let mut link = work.connect(old)?;
    let told = ask(&mut link, true)?;
    let mut settings = translate(&told);
    // After the switchover the old server is a replica, and Redis does not declare its modules or its version.
    let info = link.info()?;
    let is_redis = info.get("valkey_version").is_none();
    if is_redis && RedisVersion::parse(info.text("redis_version").as_bytes()) >= Some(RedisVersion(8, 12)) {
        settings.text.push_str(&format!("{COMPATIBLE_WITH} {REDIS_8_12}\n"));
    }
    let modules = checks::modules(&mut link);
    let shared: Vec<String> = modules.into_iter().filter(|name| Family::named(name.as_bytes()).is_some()).collect();
    if !shared.is_empty() && is_redis {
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

/// The old servers are detached, and a later replica may be an older Redis. The adoption does not depend on this, so a failure is
/// only reported.
pub fn withdraw_version(work: &mut Work) {
    for pair in work.record.pairs.clone() {
        let ours = if work.record.kind == Kind::Cluster { pair.ours() } else { pair.old };
        if let Err(error) = work.connect(&ours).and_then(|mut link| withdraw(&mut link)) {
            work.screen.tell(&format!("{error}. If {COMPATIBLE_WITH} is {REDIS_8_12} there, set it to redis"));
        }
    }
}

/// Files keep their format.
fn withdraw(link: &mut Link) -> operate::Result<()> {
    if link.setting(COMPATIBLE_WITH)?.as_deref() == Some(REDIS_8_12) {
        link.ask(&["CONFIG", "SET", COMPATIBLE_WITH, "redis"])?;
        link.try_ask(&["CONFIG", "REWRITE"])?;
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use operate::mock;

    use super::*;

    #[test]
    fn only_the_declaration_of_redis_8_12_is_withdrawn() {
        for (value, changes) in
            [(REDIS_8_12, &["CONFIG SET rdb-compatible-with redis", "CONFIG REWRITE"][..]), ("valkey", &[])]
        {
            let (sent, seen) = std::sync::mpsc::channel();
            let mut link = mock::link(move |line| match line.starts_with("CONFIG GET") {
                true => format!("*2\r\n{}{}", mock::bulk(COMPATIBLE_WITH), mock::bulk(value)),
                false => sent.send(line.to_owned()).map(|()| "+OK\r\n".to_owned()).unwrap(),
            });
            withdraw(&mut link).unwrap();
            assert_eq!(Vec::from_iter(seen.try_iter()), changes);
        }
    }
}
