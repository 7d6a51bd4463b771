//! CLIENT: what connections say about themselves, and what may be done with others'.
//!
//! What is read of other clients stands in their info, and what is told them goes by message, so no subcommand waits for
//! another thread. A client that was killed is gone from every list when the reply leaves, and executes nothing more,
//! though its socket may be closed a moment later.

pub mod filter;
mod pause;
mod tracking;

use filter::Filter;
use node::clients::line;
use resp::error;
use session::{Flag, Label, ReplyMode};
use structures::number;

use super::connection::check_name;
use super::{Call, ControlBinding, Done, free, global};

pub(super) const TABLE: &[ControlBinding] = &[
    free("client|caching", tracking::caching),
    free("client|capa", capa),
    free("client|getname", getname),
    free("client|getredir", tracking::getredir),
    free("client|help", super::help::help),
    free("client|id", id),
    free("client|durability", durability),
    free("client|import-source", import_source),
    free("client|info", info),
    free("client|kill", kill),
    free("client|list", list),
    free("client|no-evict", no_evict),
    free("client|no-touch", no_touch),
    global("client|pause", pause::pause),
    free("client|reply", reply),
    free("client|setinfo", setinfo),
    free("client|setname", setname),
    free("client|tracking", tracking::tracking),
    free("client|trackinginfo", tracking::trackinginfo),
    free("client|unblock", unblock),
    global("client|unpause", pause::unpause),
];

fn id(call: &mut Call<'_, '_>) -> Done {
    call.client.out.integer(call.client.id() as i64);
    Ok(())
}

fn getname(call: &mut Call<'_, '_>) -> Done {
    let name = call.client.info.texts.lock().label(Label::Name).to_vec();
    match name.is_empty() {
        true => call.client.out.null(),
        false => call.client.out.bulk(&name),
    }
    Ok(())
}

fn setname(call: &mut Call<'_, '_>) -> Done {
    let name = call.args.at(2);
    check_name(name)?;
    call.client.info.texts.lock().set_label(Label::Name, name);
    call.client.out.ok();
    Ok(())
}

fn setinfo(call: &mut Call<'_, '_>) -> Done {
    let (attribute, value) = (call.args.at(2), call.args.at(3));
    let label = match attribute.to_ascii_lowercase().as_slice() {
        b"lib-name" => Label::LibName,
        b"lib-ver" => Label::LibVersion,
        _ => return Err(error::client::setinfo_option(attribute)),
    };
    check_name(value).map_err(|_| error::client::setinfo_value(attribute))?;
    call.client.info.texts.lock().set_label(label, value);
    call.client.out.ok();
    Ok(())
}

fn info(call: &mut Call<'_, '_>) -> Done {
    let line = call.executor.server.client_line(&call.client.info, false) + "\n";
    call.client.out.verbatim(b"txt", line.as_bytes());
    Ok(())
}

fn list(call: &mut Call<'_, '_>) -> Done {
    let filter = match call.args.len() {
        2 => Filter::default(),
        3 => return Err(error::common::SYNTAX),
        _ => Filter::parse(call.executor, call.args, false)?,
    };
    let server = call.executor.server;
    let (me, now) = (call.client.id(), server.engine.now().0);
    let mut text = String::with_capacity(1024);
    let connected = filter.candidates(&server.clients.connected);
    for info in connected.iter().filter(|info| !info.is(Flag::Disconnected) && filter.matches(info, me, now)) {
        line::add_line(&mut text, &server.registry, now, info, false);
        text.push('\n');
    }
    call.client.out.verbatim(b"txt", text.as_bytes());
    Ok(())
}

fn kill(call: &mut Call<'_, '_>) -> Done {
    let old_form = call.args.len() == 3;
    let filter = match old_form {
        true => Filter::address(call.args.at(2)),
        false => Filter::parse(call.executor, call.args, true)?,
    };
    let (me, now) = (call.client.id(), call.executor.server.engine.now().0);
    let mut killed = 0;
    let connected = filter.candidates(&call.executor.server.clients.connected);
    for info in connected.iter().filter(|info| filter.matches(info, me, now)) {
        if info.id == me {
            call.client.close_after_reply = true;
            killed += 1;
        } else {
            killed += i64::from(call.executor.server.kill(info));
        }
    }
    if filter.is_by_user() {
        // No client has the ID 0.
        crate::group::kills::pass_on(call.executor.server, Box::new(move |info| filter.matches(info, 0, now)));
    }
    match (old_form, killed) {
        (false, _) => call.client.out.integer(killed),
        (true, 0) => return Err(error::client::NO_SUCH_CLIENT),
        (true, _) => call.client.out.ok(),
    }
    Ok(())
}

fn unblock(call: &mut Call<'_, '_>) -> Done {
    let error = match call.args.get(3).map(<[u8]>::to_ascii_lowercase).as_deref() {
        None | Some(b"timeout") => None,
        Some(b"error") => Some(error::client::UNBLOCKED),
        Some(_) => return Err(error::client::UNBLOCK_REASON),
    };
    if call.args.len() > 4 {
        return Err(error::common::wrong_arity(call.row.fullname));
    }
    let id = number::parse_i64(call.args.at(2)).ok_or(error::common::NOT_INTEGER)?;
    let server = call.executor.server;
    let ended = server.clients.connected.get(id as u64).is_some_and(|info| server.unblock(&info, error));
    call.client.out.integer(i64::from(ended));
    Ok(())
}

fn reply(call: &mut Call<'_, '_>) -> Done {
    match call.args.at(2).to_ascii_lowercase().as_slice() {
        b"on" => {
            call.client.reply_mode = ReplyMode::On;
            call.client.out.ok();
        }
        b"off" => call.client.reply_mode = ReplyMode::Off,
        b"skip" => {
            if call.client.reply_mode != ReplyMode::Off {
                call.client.reply_mode = ReplyMode::SkipNext;
            }
        }
        _ => return Err(error::common::SYNTAX),
    }
    Ok(())
}

fn switch(call: &mut Call<'_, '_>, flag: Flag) -> Done {
    let on = match call.args.at(2).to_ascii_lowercase().as_slice() {
        b"on" => true,
        b"off" => false,
        _ => return Err(error::common::SYNTAX),
    };
    call.client.info.set(flag, on);
    call.client.out.ok();
    Ok(())
}

fn no_evict(call: &mut Call<'_, '_>) -> Done {
    switch(call, Flag::NoEvict)
}

fn no_touch(call: &mut Call<'_, '_>) -> Done {
    switch(call, Flag::NoTouch)
}

/// During an import, only such a connection sees expired keys, and any data under `moving-from`. It may also read a group that a
/// cut-over has replaced, which `rubellite move` does for its audit.
fn import_source(call: &mut Call<'_, '_>) -> Done {
    let off = call.args.at(2).eq_ignore_ascii_case(b"off");
    let config = &call.executor.control().config;
    if !off && !config.replication.is_importing() && !config.is_superseded() {
        return Err(error::client::NOT_IMPORTING);
    }
    switch(call, Flag::ImportSource)
}

fn durability(call: &mut Call<'_, '_>) -> Done {
    let is_async = match call.args.at(2).to_ascii_lowercase().as_slice() {
        b"async" => true,
        b"default" => false,
        _ => return Err(error::common::SYNTAX),
    };
    call.client.replies.exempt = journal::Levels::NONE.with(journal::Level::Committed, is_async);
    call.client.out.ok();
    Ok(())
}

/// Capabilities that we do not know are passed over, so that newer clients can claim theirs.
fn capa(call: &mut Call<'_, '_>) -> Done {
    for word in call.args.from(2).iter() {
        if word.eq_ignore_ascii_case(b"redirect") {
            call.client.info.set(Flag::CapaRedirect, true);
        }
    }
    call.client.out.ok();
    Ok(())
}

#[cfg(test)]
mod tests;
