//! Before a switchover, in either direction, the server that takes over gets the users and settings of the other.
//!
//! What differs is found by [`inspect::compare`], as for `doctor`. Some differences are intended, such as a default
//! of Rubellite:
//!
//! | Direction | Copied |
//! |---|---|
//! | To Rubellite | The users, and the values that [`settings::translate`] takes over |
//! | Back | Every difference that is new since the switchover. An automatic rollback copies only the users |

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use client::{Address, Value};
use cluster_admin::NodeId;
use cluster_admin::capacity::{BRIM, Memory};
use config::Directive;
use inspect::compare::{Difference, Drift, differences, surplus_roles, user_or_role};
use inspect::text::shown_bytes;
use operate::link::Link;
use operate::renames::renamed_differently;
use operate::settings::{self, read};

use crate::error::{Error, Result};
use crate::pair::Pair;
use crate::work::Work;

/// Before the switchover of a pair, whose servers are at these addresses now.
pub fn to_rubellite(work: &mut Work, pair: &Pair, old: &Address, ours: &Address) -> Result<()> {
    copy(work, old, ours)?;
    let intended = differences(&read(&work.access, ours)?, &read(&work.access, old)?);
    work.record.set_note(&note(pair), &intended.iter().filter_map(fingerprint).collect::<Vec<_>>().join(" "))
}

/// Gives a Rubellite server the users and settings of another server.
fn copy(work: &mut Work, from: &Address, to: &Address) -> Result<()> {
    let (source, target) = (read(&work.access, from)?, read(&work.access, to)?);
    let found = [differences(&source, &target), surplus_roles(&source, &target)].concat();
    if let Some(name) = renamed_differently(&found).pop() {
        return Err(Error::RenamedDifferently { address: to.clone(), name });
    }
    let mut source_link = work.connect(from)?;
    let taken = settings::translate(&settings::ask(&mut source_link, source.is_here())?);
    apply(work, &found, &mut source_link, to, |_, directive| Ok(taken.value(directive).map(<[u8]>::to_vec))).map(drop)
}

/// Before the rollback of a pair. Without a record of the intended differences, only users are copied.
pub fn to_old(work: &mut Work, pair: &Pair, ours: &Address, old: &Address) -> Result<()> {
    let (server, target) = (read(&work.access, ours)?, read(&work.access, old)?);
    let mut found = [differences(&server, &target), surplus_roles(&server, &target)].concat();
    let intended = work.record.note(&note(pair)).map(|note| note.split(' ').collect::<BTreeSet<_>>());
    found.retain(|difference| match (&intended, difference) {
        (_, Difference::Setting { directive, .. }) if directive.flags.per_host || work.keeps_old_settings => false,
        (None, _) => matches!(difference, Difference::User { .. }),
        (Some(intended), _) => fingerprint(difference).is_none_or(|it| !intended.contains(it.as_str())),
    });
    let current = |link: &mut Link, directive: &Directive| Ok(link.setting(directive.name)?.map(String::into_bytes));
    let mut source = work.connect(ours)?;
    for change in apply(work, &found, &mut source, old, current)? {
        work.screen.tell(&format!("copied {change} back to the old server"));
    }
    Ok(())
}

/// The same data can need more memory on another server, and a replica ignores its `maxmemory`. The next primary must
/// not begin to evict keys or refuse writes, unless a primary of this pair has been full before, as that of a cache is.
/// Even a cache must have room for values that are compressed now and plain there.
pub fn check_room(work: &mut Work, pair: &Pair, current: &Address, next: &Address) -> Result<()> {
    let is_full = |memory: Memory| memory.admit(&NodeId::new(""), 1, BRIM).is_err();
    let (source, target) = (Memory::of(&work.info(current)?), Memory::of(&work.info(next)?));
    let was_full = format!("was-full-{}", pair.number);
    if is_full(target) && source.outgrows(target, target.limit).is_some() {
        Err(Error::NodeFull(next.clone()))
    } else if is_full(source) {
        work.record.set_note(&was_full, "yes")
    } else if work.record.note(&was_full).is_none() && is_full(target) {
        Err(Error::NodeFull(next.clone()))
    } else {
        Ok(())
    }
}

fn note(pair: &Pair) -> String {
    format!("intended-differences-{}", pair.number)
}

/// Identifies a difference that may be intended. It contains no password.
fn fingerprint(difference: &Difference) -> Option<String> {
    let item = match difference {
        Difference::Setting { directive, wanted, .. } => (directive.name, wanted),
        Difference::User { name, drift: Drift::Permissions, rules } => (name.as_str(), rules),
        _ => return None,
    };
    Some(format!("{:x}", BuildHasherDefault::<DefaultHasher>::default().hash_one(item)))
}

/// Repairs the users and settings among `found`, saves them, and returns their names. Libraries are replicated.
fn apply(
    work: &mut Work,
    found: &[Difference],
    source: &mut Link,
    target: &Address,
    value: impl Fn(&mut Link, &Directive) -> Result<Option<Vec<u8>>>,
) -> Result<BTreeSet<String>> {
    let (mut link, mut changed) = (work.connect(target)?, BTreeSet::new());
    for difference in found {
        match difference {
            Difference::User { name: key, drift, .. } => {
                let (noun, name) = user_or_role(key);
                // A user that holds the role is still refused there.
                if noun == "role" && link.try_ask(&["ACL", "ROLES"])?.as_error().is_some() {
                    work.screen.tell(&format!("the role {name} is not carried over: {target} has no roles"));
                    continue;
                }
                for change in copy_user(source, &mut link, key, matches!(drift, Drift::Missing | Drift::Permissions))? {
                    work.screen.tell(&format!("the {noun} {name} on {target}: {change}"));
                }
                changed.insert(format!("the {noun} {name}"));
            }
            Difference::Setting { directive, wanted, actual } if !directive.flags.immutable => {
                // The limit may have been raised there to make room.
                let limit = |text: &str| text.parse::<u64>().ok().filter(|bytes| *bytes > 0);
                if directive.name == "maxmemory" && limit(wanted).zip(limit(actual)).is_some_and(|(a, b)| a < b) {
                    work.screen.tell(&format!(
                        "{target} keeps maxmemory {actual}, because it may need more memory for the same data. \
                         To lower it, run CONFIG SET maxmemory {wanted}"
                    ));
                    continue;
                }
                let Some(value) = value(source, directive)? else { continue };
                // An older server knows only the older of two names.
                let mut reply = Ok(Value::Null);
                for name in directive.names() {
                    reply = link.ask(&[&b"CONFIG"[..], b"SET", name.as_bytes(), &value]);
                    if reply.is_ok() {
                        break;
                    }
                }
                match reply {
                    Ok(_) => _ = changed.insert(format!("the setting {}", directive.name)),
                    Err(error) => work.screen.tell(&format!("{} is not carried over: {error}", directive.name)),
                }
            }
            _ => {}
        }
    }
    if found.iter().any(|it| matches!(it, Difference::User { .. })) && has_acl_file(&mut link)? {
        link.ask(&["ACL", "SAVE"]).map(drop).unwrap_or_else(|error| {
            work.screen.tell(&format!("{error}. A restart of this server would bring back its former users"));
        });
    }
    if !changed.is_empty() {
        // The plan has warned of a server without a file.
        link.try_ask(&["CONFIG", "REWRITE"])?;
    }
    Ok(changed)
}

fn has_acl_file(link: &mut Link) -> Result<bool> {
    Ok(link.setting("aclfile")?.is_some_and(|file| !file.is_empty()))
}

/// Copies a user's state and passwords, or with `is_whole` also its permissions. One that the source lacks is deleted.
/// Returns what became of the rules that the target does not know. The user gains no right by that.
/// `role NAME` copies a role.
fn copy_user(source: &mut Link, target: &mut Link, name: &str, is_whole: bool) -> Result<Vec<String>> {
    let (list, role) = (source.ask(&["ACL", "LIST"])?, name.strip_prefix("role "));
    let lines = list.as_array().unwrap_or_default().iter().filter_map(Value::as_bytes);
    let lines = lines.filter(|line| line.starts_with(b"role ") == role.is_some());
    let mut lines = lines.map(|line| line.split(|byte| *byte == b' ').skip(1).collect::<Vec<_>>());
    let Some(words) =
        lines.find(|words| words.first().is_some_and(|it| String::from_utf8_lossy(it) == role.unwrap_or(name)))
    else {
        let deletion = role.map_or(["ACL", "DELUSER", name], |role| ["ACL", "DELROLE", role]);
        return Ok(target.ask(&deletion).map(|_| Vec::new())?);
    };
    if name == "default"
        && let Some(password) = source.setting("requirepass")?
        && target.setting("requirepass")?.is_some_and(|own| own != password)
    {
        target.ask(&["CONFIG", "SET", "requirepass", &password])?;
    }
    let is_login = |rule: &[u8]| matches!(rule, b"on" | b"off" | b"nopass" | [b'#', ..]);
    // `alldbs` is the default, and unknown to most servers.
    let rules = words[1..].iter().copied().filter(|rule| *rule != b"alldbs" && (is_whole || is_login(rule)));
    let mut rules: Vec<Vec<u8>> = rules.map(<[u8]>::to_vec).collect();
    let head: Vec<&[u8]> = match role {
        Some(_) => reset_role(words[0]),
        None => vec![b"ACL", b"SETUSER", words[0], if is_whole { b"reset" } else { b"resetpass" }],
    };
    let mut changes = Vec::new();
    loop {
        let command: Vec<&[u8]> = head.iter().copied().chain(rules.iter().map(Vec::as_slice)).collect();
        let reply = target.try_ask(&command)?;
        let Some(refusal) = reply.as_error().map(shown_bytes) else { return Ok(changes) };
        let unknown = rules.iter().position(|rule| {
            matches!(rule.first(), Some(b'+' | b'-'))
                && refusal.contains(&format!("'{}': Unknown command", shown_bytes(rule)))
        });
        let refused = Error::UserRefused { address: target.address.clone(), name: name.to_owned(), refusal };
        let Some(at) = unknown else { return Err(refused) };
        let rule = rules.remove(at);
        let (text, bar) = (shown_bytes(&rule), rule.iter().position(|byte| *byte == b'|'));
        if let Some(category) = rule.strip_prefix(b"-@") {
            // The target may have the commands without their category, as with an older module.
            let reply = source.ask(&[&b"ACL"[..], b"CAT", category])?;
            let commands = reply.as_array().ok_or_else(|| source.bad_reply("ACL CAT"))?;
            for command in commands.iter().filter_map(Value::as_bytes) {
                rules.insert(at, [&b"-"[..], command].concat());
            }
            changes.push(format!("{text} is unknown there, so its commands are denied by name"));
        } else if let Some(bar) = bar
            && rule.starts_with(b"-")
            && !can_deny_subcommands(target)?
        {
            // This program may need the command.
            if target.try_ask(&["ACL", "WHOAMI"])?.as_str() == Some(name) {
                return Err(refused);
            }
            changes.push(format!("{text} is unknown there, so the whole command is denied"));
            rules.insert(at, rule[..bar].to_vec());
        } else if words.contains(&rule.as_slice()) {
            // It is a grant, or denies a command that the target does not have.
            changes.push(format!("{text} is unknown there, and is left out"));
        }
    }
}

/// The start of a command that replaces all rules of a role. `reset` is only for users.
fn reset_role(name: &[u8]) -> Vec<&[u8]> {
    vec![b"ACL", b"SETROLE", name, b"resetkeys", b"resetchannels", b"alldbs", b"-@all", b"clearselectors"]
}

/// Since Redis 7.0. Such a server refuses the rule only if it lacks the subcommand.
fn can_deny_subcommands(link: &mut Link) -> Result<bool> {
    let info = link.info()?;
    Ok(info.text("redis_version").split('.').next().and_then(|major| major.parse::<u32>().ok()) >= Some(7))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::mpsc;

    use super::*;
    use operate::mock;

    /// The rules that a server of this version is given, if this program is logged in there as `login`.
    fn copied(version: &'static str, login: &'static str) -> Result<String> {
        let mut source = mock::link(|line| match line {
            "ACL CAT json" => format!("*2\r\n{}{}", mock::bulk("json.set"), mock::bulk("json.new")),
            _ => format!("*1\r\n{}", mock::bulk("user u on +@all -config|set -@json +new +get")),
        });
        let (accepted, seen) = mpsc::channel();
        let mut target = mock::link(move |line| {
            let Some(rules) = line.strip_prefix("ACL SETUSER u reset ") else {
                return if line == "ACL WHOAMI" {
                    mock::bulk(login)
                } else {
                    mock::bulk(&format!("redis_version:{version}"))
                };
            };
            if let Some(rule) = rules.split(' ').find(|it| ["-config|set", "-@json", "-json.new", "+new"].contains(it))
            {
                return format!("-ERR Error in ACL SETUSER modifier '{rule}': Unknown command or category name\r\n");
            }
            accepted.send(rules.to_owned()).unwrap();
            "+OK\r\n".to_owned()
        });
        copy_user(&mut source, &mut target, "u", true).map(|_| seen.recv().unwrap())
    }

    #[test]
    fn a_role_that_the_source_lacks_is_deleted() {
        let (sent, seen) = mpsc::channel();
        let mut source = mock::link(|_| format!("*1\r\n{}", mock::bulk("user gone on +@all")));
        let mut target = mock::link(move |line| sent.send(line.to_owned()).map(|()| ":1\r\n".to_owned()).unwrap());
        copy_user(&mut source, &mut target, "role gone", false).unwrap();
        assert_eq!(seen.try_iter().last().unwrap(), "ACL DELROLE gone");
    }

    #[test]
    fn a_denial_that_the_target_does_not_know_still_holds() {
        assert_eq!(copied("6.2.0", "default").unwrap(), "on +@all -config -json.set +get");
        assert_eq!(copied("7.0.0", "default").unwrap(), "on +@all -json.set +get");
        assert_matches!(copied("6.2.0", "u"), Err(Error::UserRefused { .. }));
    }
}
