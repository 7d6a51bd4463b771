//! What each command makes of a value.

use std::sync::Arc;

use acl::{Kind, PasswordHash, Refused, RuleError, UserId, Users, Vocabulary};
use command::row::Row;
use config::directives::security::MEMBER_USER;
use config::{Config, Directive, Effect, directives};
use node::run::Executor;
use node::run::admission::{asked, login};
use resp::Error;
use resp::args::Args;
use resp::error::config::shared as error;
use session::Client;

use super::state::SharedConfig;
use super::value::{self, USERS, Value, table};
use super::{guards, retired};

/// A command that changes the value. Its arguments are the client's.
pub(crate) enum Edit {
    /// `ACL SETUSER`.
    SetUser,
    /// `ACL DELUSER`.
    DeleteUsers,
    /// `ACL SETROLE`.
    SetRole,
    /// `ACL DELROLE`.
    DeleteRoles,
    /// `ACL LOAD`, with the text of the file and its users.
    LoadUsers(Vec<u8>, Arc<Users>),
    /// `CONFIG SET`.
    Set,
    /// `CONFIG UNSHARE`.
    Unshare,
}

/// Whether the value holds this directive, or as for `requirepass` its effect.
pub(crate) fn is_shared(directive: &Directive) -> bool {
    directive.flags.shared || directive.effect == Effect::Password
}

/// Whether a `CONFIG SET` of these directives changes the value. An unknown name is left to the usual error.
pub(crate) fn concerns<'a>(names: impl Iterator<Item = &'a [u8]>) -> Result<bool, Error> {
    match names.map(|name| directives::find(name).map(is_shared)).collect::<Option<Vec<bool>>>() {
        Some(all) if all.contains(&true) && all.contains(&false) => Err(error::MIXED),
        all => Ok(all.is_some_and(|all| all.contains(&true))),
    }
}

/// Fails if a change adds an ordinary user with the member's name.
pub(crate) fn check_reserved(config: &Config, old: &Users, new: &Users) -> Result<(), Error> {
    let is_reserved = config.security.shared_config || config.security.member_password.is_some();
    if is_reserved && new.knows(MEMBER_USER) && !old.knows(MEMBER_USER) { Err(error::RESERVED_USER) } else { Ok(()) }
}

/// Fails if a change restricts the default user, as which the nodes may log in to each other.
pub(super) fn check_lock_out(config: &Config, old: &Users, new: &Users) -> Result<(), Error> {
    let is_safe = config.security.member_password.is_some() || new.default_user().allows_all_of(old.default_user());
    is_safe.ok_or(error::LOCK_OUT)
}

impl Edit {
    /// The edited value, still with the version of `base`, and the integer to reply with instead of `OK`.
    pub(super) fn apply(
        &self,
        executor: &mut Executor<'_>,
        client: &Client,
        (row, args): (&'static Row, Args<'_>),
        base: &Value,
    ) -> Result<(Value, Option<i64>), Error> {
        let (server, control) = (executor.server, executor.control());
        let (update, old) = base.apply(&control.lasting_config(), &control.users, &server.registry)?;
        // This node may not have that value yet, in which the caller may have fewer rights.
        let name = client.info.texts.lock().user.clone();
        let id = server.registry.by_fullname(row.fullname.as_bytes()).expect("it is running");
        if client.user != UserId::MEMBER {
            let verdict = old.check(old.id(&name).ok_or(error::NOT_ADMIN)?, &asked(&control, client, id, row, args));
            verdict.map_err(|denied| denied.error(&name, row))?;
        }
        let (config, mut next, mut count) = (&update.config, base.clone(), None);
        next.settings.retain(|name, _| value::applies(name, config));
        let words = node::users::vocabulary(config, &server.registry);
        let new = match self {
            Edit::SetUser => Some(set_user(&old, args, &base.retired, words)?),
            Edit::DeleteUsers => {
                let new = args.from(2).iter().fold(old.clone(), |users, name| users.without(name).unwrap_or(users));
                count = Some((old.len() - new.len()) as i64);
                Some(new)
            }
            Edit::SetRole => Some(old.with_role(args.at(2), &Vec::from_iter(args.from(3).iter()), words)?),
            Edit::DeleteRoles => {
                let new = old.without_roles(args.from(2).iter())?;
                count = Some((old.roles().count() - new.roles().count()) as i64);
                Some(new)
            }
            Edit::LoadUsers(text, _) => {
                let loaded = node::users::load(&old, text, config, &server.registry);
                let loaded = loaded.map_err(|errors| resp::error::acl::load_failed(&errors))?;
                if !base.users.is_empty() {
                    let stored = server.files.stored.lock().users.clone();
                    guards::check_load(&stored, &loaded, &old)?;
                }
                let mut known = SharedConfig::of(server).ok_or(error::OFF)?.edits.lock().baseline.retired.clone();
                known.add(base.retired.iter().copied());
                guards::check_revival(&known, &loaded, &old)?;
                Some(loaded)
            }
            Edit::Set => {
                let pairs = Vec::from_iter((2..args.len()).step_by(2).map(|at| (args.at(at), args.at(at + 1))));
                let (config, mut new) = (value::set(config, &pairs)?.config, None);
                for directive in pairs.iter().filter_map(|(name, _)| directives::find(name)) {
                    if let Some(why) = guards::stops_commits(server, &config, directive.name) {
                        return Err(resp::error::config::set_failed(directive.name.as_bytes(), &why));
                    }
                    match directive.flags.shared {
                        true => _ = next.settings.insert(directive.name, directive.show(&config)),
                        false => new = Some(old.with_default_password(config.security.requirepass.as_deref())),
                    }
                }
                new
            }
            Edit::Unshare if args.at(2).eq_ignore_ascii_case(USERS.as_bytes()) => {
                login::check_admin(server, &control, client)?;
                next.users.clear();
                None
            }
            Edit::Unshare => {
                if next.unknown.remove(&args.at(2).to_ascii_lowercase()).is_none() {
                    next.settings.remove(value::shared(args.at(2))?);
                }
                None
            }
        };
        if let Some(new) = new {
            check_reserved(config, &old, &new)?;
            check_lock_out(config, &old, &new)?;
            store_users(&mut next, &old, &new);
        }
        Ok((next, count))
    }
}

/// A tool may repeat the command on every node, so it is no error to remove a password that was removed lately.
fn set_user(users: &Users, args: Args<'_>, retired: &[u64], words: Vocabulary<'_>) -> Result<Users, Error> {
    let (name, mut rules) = (args.at(2), Vec::from_iter(args.from(3).iter()));
    let is_retired = |rule: &[u8]| {
        let hash = rule.strip_prefix(b"<").map(PasswordHash::of).or_else(|| PasswordHash::from_hex(rule.get(1..)?));
        hash.is_some_and(|hash| retired.contains(&retired::password_tag(name, &hash.hex())))
    };
    loop {
        let refused = match users.with(name, &rules, words) {
            Ok(users) => return Ok(users),
            Err(refused) => refused,
        };
        let repeated = match &refused {
            Refused::Rule(rule, RuleError::NoSuchPassword) if is_retired(rule) => {
                rules.iter().position(|it| it == rule)
            }
            _ => None,
        };
        rules.remove(repeated.ok_or_else(|| refused.error(Kind::User))?);
    }
}

fn store_users(value: &mut Value, old: &Users, new: &Users) {
    value.users = table(new);
    retired::record(&table(old), value);
    // Nor does a repetition add its selectors again.
    for user in &mut value.users {
        let mut seen = std::collections::BTreeSet::new();
        user.rules.retain(|rule| !rule.starts_with(b"(") || seen.insert(rule.clone()));
    }
}
