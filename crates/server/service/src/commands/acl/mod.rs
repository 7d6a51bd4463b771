//! ACL: users, what they may do, and what they were denied.
//!
//! Users are part of the control value, so commands that change them run alone: when their reply leaves, no command that the
//! former users were allowed can still run. Clients whose user is gone are closed, and so are subscribers whose user has lost
//! one of their channels.

mod file;
mod log;
mod logins;
mod roles;

use ::acl::{Asked, Kind, Selector, User, Users, Vocabulary};
use command::registry::Lookup;
use command::row::Categories;
use node::run::Executor;
use node::run::admission;
use node::users::vocabulary;
use resp::error;
use resp::reply::Reply;
use structures::number;

use super::{Call, ControlBinding, Done, free, global};
use crate::reconfigure;
use crate::revocations::Revocations;
use crate::shared::{self, Edit};

pub(super) const TABLE: &[ControlBinding] = &[
    free("acl|cat", cat),
    global("acl|delrole", roles::delrole),
    global("acl|deluser", deluser),
    free("acl|digest", digest),
    free("acl|dryrun", dryrun),
    free("acl|genpass", genpass),
    free("acl|getrole", roles::getrole),
    free("acl|getuser", getuser),
    free("acl|help", super::help::help),
    free("acl|list", list),
    global("acl|load", file::load),
    free("acl|log", log::log),
    free("acl|logins", logins::logins),
    free("acl|roles", roles::roles),
    free("acl|save", file::save),
    global("acl|setrole", roles::setrole),
    global("acl|setuser", setuser),
    free("acl|users", users),
    free("acl|whoami", whoami),
];

/// What rules may refer to here.
pub(crate) fn words<'s>(executor: &mut Executor<'s>) -> Vocabulary<'s> {
    vocabulary(&executor.control().config, &executor.server.registry)
}

fn whoami(call: &mut Call<'_, '_>) -> Done {
    let user = call.client.info.texts.lock().user.clone();
    call.client.out.bulk(&user);
    Ok(())
}

fn users(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    call.client.out.array(control.users.len());
    control.users.iter().for_each(|user| call.client.out.bulk(&user.name));
    Ok(())
}

fn list(call: &mut Call<'_, '_>) -> Done {
    let lines = ::acl::lines(&call.executor.control().users);
    call.client.out.array(lines.len());
    lines.iter().for_each(|line| call.client.out.bulk(line));
    Ok(())
}

fn digest(call: &mut Call<'_, '_>) -> Done {
    call.client.out.bulk(&::acl::fingerprint(&call.executor.control().users));
    Ok(())
}

fn setuser(call: &mut Call<'_, '_>) -> Done {
    if shared::applies(call) {
        return shared::change(call, Edit::SetUser);
    }
    let control = call.executor.control();
    let rules: Vec<&[u8]> = call.args.from(3).iter().collect();
    let words = words(call.executor);
    let users = control.users.with(call.args.at(2), &rules, words).map_err(|refused| refused.error(Kind::User))?;
    replace(call, users)?;
    let (start, name) = (call.client.out.len(), call.args.at(2).to_vec());
    call.client.out.ok();
    Revocations::confirm(call, start, vec![name]);
    Ok(())
}

fn deluser(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    if call.args.from(2).iter().any(|name| name == ::acl::DEFAULT_USER) {
        return Err(error::acl::DEFAULT_USER);
    }
    if shared::applies(call) {
        return shared::change(call, Edit::DeleteUsers);
    }
    let mut users = Users::clone(&control.users);
    let mut gone = 0;
    for name in call.args.from(2).iter() {
        if let Some(fewer) = users.without(name) {
            users = fewer;
            gone += 1;
        }
    }
    if gone > 0 {
        replace(call, users)?;
    }
    let (start, names) = (call.client.out.len(), call.args.from(2).iter().map(<[u8]>::to_vec).collect());
    call.client.out.integer(gone);
    Revocations::confirm(call, start, names);
    Ok(())
}

/// Publishes other users.
fn replace(call: &mut Call<'_, '_>, users: Users) -> Done {
    let control = call.executor.control();
    crate::group::check_not_embedded(call.executor.server)?;
    shared::check_reserved(&control.config, &control.users, &users)?;
    reconfigure::replace_users(call.executor, Some(call.client), users);
    Ok(())
}

fn getuser(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let out = &mut call.client.out;
    let Some(user) = control.users.named(call.args.at(2)) else {
        out.null();
        return Ok(());
    };
    out.map(8);
    out.bulk(b"flags");
    out.set(user.flags().count());
    user.flags().for_each(|flag| out.bulk(flag.as_bytes()));
    out.bulk(b"passwords");
    out.array(user.passwords().len());
    user.passwords().iter().for_each(|hash| out.bulk(&hash.hex()));
    permissions(out, user);
    out.bulk(b"roles");
    out.array(user.roles().count());
    user.roles().for_each(|role| out.bulk(&role.name));
    Ok(())
}

/// The five fields that users and roles have in common.
fn permissions(out: &mut Reply, user: &User) {
    describe(out, user.root());
    out.bulk(b"selectors");
    out.array(user.selectors().len());
    for selector in user.selectors() {
        out.map(4);
        describe(out, selector);
    }
}

fn describe(out: &mut Reply, selector: &Selector) {
    out.bulk(b"commands");
    out.bulk(&selector.describe_commands());
    out.bulk(b"keys");
    out.bulk(&selector.describe_keys());
    out.bulk(b"channels");
    out.bulk(&selector.describe_channels());
    out.bulk(b"databases");
    out.bulk(&selector.describe_databases());
}

/// The categories, or the commands of one.
fn cat(call: &mut Call<'_, '_>) -> Done {
    let out = &mut call.client.out;
    match call.args.get(2) {
        None => {
            let names: Vec<_> = Categories::named().map(|(_, name)| name).collect();
            out.array(names.len());
            names.iter().for_each(|name| out.bulk(name.as_bytes()));
        }
        Some(_) if call.args.len() > 3 => {
            return Err(error::common::subcommand_syntax(b"ACL", call.args.at(1)));
        }
        Some(name) => {
            let category = Categories::by_name(name).ok_or_else(|| error::acl::unknown_category(name))?;
            let server = call.executor.server;
            // Also those that were renamed to nothing: a rule may name them.
            let rows = words(call.executor)
                .rows()
                .filter(|(id, row)| server.handlers.has(*id) && row.acl().contains(category));
            let names: Vec<_> = rows.map(|(_, row)| row.fullname).collect();
            out.array(names.len());
            names.iter().for_each(|name| out.bulk(name.as_bytes()));
        }
    }
    Ok(())
}

/// A password of random hexadecimal digits, four bits each.
fn genpass(call: &mut Call<'_, '_>) -> Done {
    let bits = match call.args.get(2) {
        Some(_) if call.args.len() > 3 => return Err(error::common::subcommand_syntax(b"ACL", call.args.at(1))),
        Some(bits) => number::parse_i64(bits).ok_or(error::common::NOT_INTEGER)?,
        None => 256,
    };
    if !(1..=4096).contains(&bits) {
        return Err(error::acl::GENPASS);
    }
    let mut password = String::new();
    let digits = (bits as usize).div_ceil(4);
    while password.len() < digits {
        password += &format!("{:016x}", call.executor.server.host.entropy());
    }
    call.client.out.bulk(&password.as_bytes()[..digits]);
    Ok(())
}

/// Whether a user could run a command, and if not, why.
fn dryrun(call: &mut Call<'_, '_>) -> Done {
    let control = call.executor.control();
    let name = call.args.at(2);
    let id = control.users.id(name).ok_or_else(|| error::acl::no_user(name))?;
    let args = call.args.from(3);
    let registry = &call.executor.server.registry;
    let Lookup::Found(command) = registry.lookup(&args) else {
        return Err(error::acl::no_command(args.at(0)));
    };
    let row = registry.row(command);
    if !row.accepts(args.len()) {
        return Err(error::common::wrong_arity(row.fullname));
    }
    let asked: Asked<'_> = admission::asked(&control, call.client, command, row, args);
    match control.users.check(id, &asked) {
        Ok(()) => call.client.out.ok(),
        Err(denied) => call.client.out.bulk(&denied.explain(name, row, &args)),
    }
    Ok(())
}

#[cfg(test)]
mod tests;
