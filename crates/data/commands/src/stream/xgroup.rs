//! XGROUP: groups and consumers are made, moved and removed.

use command::context::{Context, Done};
use command::effects::class;
use resp::error::{self, Error};
use value::stream::Group;
use value::{Stream, StreamId};

use super::{end, id};
use crate::options::{integer, is};

/// The options behind the ID of CREATE and SETID.
#[derive(Default)]
struct Options {
    make_stream: bool,
    entries_read: Option<u64>,
}

impl Options {
    fn parse(ctx: &Context<'_, '_>, is_create: bool) -> Result<Self, Error> {
        let args = &ctx.args;
        let mut options = Options::default();
        let mut at = 5;
        while let Some(word) = args.get(at) {
            match args.get(at + 1) {
                _ if is_create && is(word, "MKSTREAM") => options.make_stream = true,
                Some(number) if is(word, "ENTRIESREAD") => {
                    at += 1;
                    options.entries_read = match integer(number)? {
                        -1 => None,
                        read => Some(u64::try_from(read).map_err(|_| error::stream::ENTRIESREAD)?),
                    };
                }
                _ => return Err(wrong_arguments(ctx)),
            }
            at += 1;
        }
        Ok(options)
    }
}

fn wrong_arguments(ctx: &Context<'_, '_>) -> Error {
    error::common::subcommand_syntax(ctx.args.at(0), ctx.args.at(1))
}

pub(super) fn create(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, true)?;
    let (key, args) = (ctx.key(2), ctx.args);
    let name = args.at(3);
    let wrong = (args.len() > 8).then(|| wrong_arguments(ctx));
    let present = ctx.space.find_to_write(&key).map(|view| view.collection::<Stream>()).transpose()?;
    if present.is_none() && !options.make_stream {
        return Err(error::stream::XGROUP_NO_KEY.into());
    }
    if let Some(wrong) = wrong {
        return Err(wrong.into());
    }
    let last_id = match args.at(4) {
        b"$" => present.map_or(StreamId::MIN, |stream| stream.log.last_id),
        arg => id(arg, 0)?,
    };
    if present.is_some_and(|stream| stream.groups.contains_key(name)) {
        return Err(error::stream::BUSYGROUP.into());
    }
    let is_new = present.is_none();
    let stream = ctx.space.edit_or_create::<Stream>(&key)?;
    stream.groups.insert(name.into(), Group::new(last_id, options.entries_read));
    if is_new {
        ctx.space.touch(&key);
        ctx.awaken(&key);
    }
    ctx.changed_quietly(&key, 1);
    ctx.notify(&key, class::STREAM, "xgroup-create");
    ctx.reply.ok();
    Ok(())
}

/// A stream that must be there, with a group that must be there.
fn existing<'s>(ctx: &'s mut Context<'_, '_>) -> Result<&'s mut Stream, Error> {
    let (key, args) = (ctx.key(2), ctx.args);
    let name = args.at(3);
    let stream = ctx.space.edit::<Stream>(&key)?.ok_or(error::stream::XGROUP_NO_KEY)?;
    match stream.groups.contains_key(name) {
        true => Ok(stream),
        false => Err(error::stream::no_group(name, key.bytes)),
    }
}

pub(super) fn setid(ctx: &mut Context<'_, '_>) -> Done {
    let options = Options::parse(ctx, false)?;
    let args = ctx.args;
    let is_complete = matches!(args.len(), 5 | 7);
    let wrong = wrong_arguments(ctx);
    let stream = existing(ctx)?;
    if !is_complete {
        return Err(wrong.into());
    }
    let last_id = match args.at(4) {
        b"$" => stream.log.last_id,
        arg => end(arg, 0)?,
    };
    if let Some(group) = stream.groups.get_mut(args.at(3)) {
        (group.last_id, group.entries_read) = (last_id, options.entries_read);
    }
    ctx.changed_quietly(&ctx.key(2), 1);
    ctx.notify(&ctx.key(2), class::STREAM, "xgroup-setid");
    ctx.reply.ok();
    Ok(())
}

pub(super) fn destroy(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(2), ctx.args);
    let Some(stream) = ctx.space.edit::<Stream>(&key)? else { return Err(error::stream::XGROUP_NO_KEY.into()) };
    let is_there = stream.groups.remove(args.at(3));
    if is_there {
        ctx.changed_quietly(&key, 1);
        ctx.notify(&key, class::STREAM, "xgroup-destroy");
        // Those who wait for the group are told that it is gone.
        ctx.awaken(&key);
    }
    ctx.reply.integer(i64::from(is_there));
    Ok(())
}

pub(super) fn createconsumer(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, now) = (ctx.key(2), ctx.args, ctx.now().0);
    let (group, name) = (args.at(3), args.at(4));
    let is_new = match existing(ctx)?.groups.get_mut(group) {
        Some(group) if group.find(name).is_none() => {
            group.add_consumer(name, now);
            true
        }
        _ => false,
    };
    if is_new {
        ctx.changed_quietly(&key, 1);
        ctx.notify(&key, class::STREAM, "xgroup-createconsumer");
    }
    ctx.reply.integer(i64::from(is_new));
    Ok(())
}

pub(super) fn delconsumer(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(2), ctx.args);
    let removed = existing(ctx)?.groups.get_mut(args.at(3)).and_then(|group| group.remove_consumer(args.at(4)));
    if removed.is_some() {
        ctx.changed_quietly(&key, 1);
        ctx.notify(&key, class::STREAM, "xgroup-delconsumer");
    }
    ctx.reply.length(removed.unwrap_or(0));
    Ok(())
}

pub(super) fn help(ctx: &mut Context<'_, '_>) -> Done {
    ctx.reply.help(&[
        "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CREATE <key> <groupname> <id|$> [option]",
        "    Create a consumer group that reads entries after an ID. Options are:",
        "    * MKSTREAM",
        "      Create an empty stream if the key does not exist.",
        "    * ENTRIESREAD entries_read",
        "      Set the group's entries-read counter.",
        "CREATECONSUMER <key> <groupname> <consumer>",
        "    Add a consumer to a group.",
        "DELCONSUMER <key> <groupname> <consumer>",
        "    Remove a consumer and its pending entries.",
        "DESTROY <key> <groupname>",
        "    Remove a group.",
        "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
        "    Set the group's last delivered ID.",
        "HELP",
        "    Print this help.",
    ]);
    Ok(())
}
