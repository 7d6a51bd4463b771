//! Blocking commands, which run on the client's private link.

use command::row::ArgFlags;
use command::{Group, Row};
use resp::{Args, integer};

use super::forward::{self, CrossSlot};
use super::task::{Flow, Task, call, deadline, encoded, finish, reject};
use super::{list_pop, stream_read};
use crate::client::Client;
use crate::part::{Form, Part, Target, Timeout, Via};
use crate::router::Router;

pub fn command(router: &mut Router, client: &mut Client, row: &Row, args: Args<'_>, writes: bool) -> Flow {
    let is_millis = row.group == Group::Stream;
    let index = if is_millis { block_option(args) } else { timeout_argument(row, args) };
    // Without `BLOCK`, a stream read does not block.
    let Some(index) = index else { return forward::command(router, client, row, args, writes, Form::Command) };
    let timeout_ms = parse_timeout(&args[index], is_millis);
    let place = match forward::place(router, row, args) {
        Ok(place) => place,
        Err(CrossSlot(one, other)) => {
            let pop = list_pop::Pop::new(row, args);
            return match (pop, timeout_ms) {
                (Some(pop), Some(timeout_ms)) if router.shared.settings.splits => pop.start(timeout_ms),
                (pop, _) => reject(
                    client,
                    &forward::cross_slot(router, one, other, pop.is_some() && !router.shared.settings.splits),
                ),
            };
        }
    };
    let target = place.map_or(Target::Any, |place| Target::Slot(place.slot));
    if !writes
        && is_millis
        && let Some(read) = stream_read::Read::new(row, args, target)
    {
        return read.start(index, timeout_ms.unwrap_or(0));
    }
    // The server may accept a spelling that the proxy does not understand, so such a command gets a private link too.
    privately(encoded(args), target, writes, index, is_millis, timeout_ms.unwrap_or(0))
}

/// `index` is that of the timeout argument, which is changed only if `timeout_ms` is not 0.
pub fn privately(
    request: Vec<u8>,
    target: Target,
    writes: bool,
    index: usize,
    is_millis: bool,
    timeout_ms: u64,
) -> Flow {
    Flow::Run(Task::new(move |router, client, _| {
        let timeout = Timeout { index: index as u32, is_millis, until: deadline(router.now, timeout_ms) };
        let part = Part::new(request, target, writes).via(Via::Private).form(Form::Blocking(timeout));
        call(router, client, part, |_, client, part| finish(client, part.reply())).map(Task::blocking)
    }))
}

/// The index of the argument after `BLOCK`. The last one counts, as in the server.
fn block_option(args: Args<'_>) -> Option<usize> {
    let (mut index, mut found) = (1, None);
    while let Some(option) = args.get(index).filter(|option| !option.eq_ignore_ascii_case(b"streams")) {
        if option.eq_ignore_ascii_case(b"block") && index + 1 < args.len() {
            found = Some(index + 1);
        }
        index += if option.eq_ignore_ascii_case(b"group") { 3 } else { 1 };
    }
    found
}

/// The index of the argument that the command's grammar calls `timeout`.
fn timeout_argument(row: &Row, args: Args<'_>) -> Option<usize> {
    let position = row.args.iter().position(|arg| arg.name == "timeout")?;
    let follows_list = row.args[..position].iter().any(|arg| arg.flags.contains(ArgFlags::MULTIPLE));
    Some(if follows_list { args.len() - 1 } else { position + 1 }).filter(|&index| index < args.len())
}

fn parse_timeout(text: &[u8], is_millis: bool) -> Option<u64> {
    if is_millis {
        return integer::parse(text)?.try_into().ok();
    }
    let seconds: f64 = std::str::from_utf8(text).ok()?.parse().ok()?;
    (0.0..1e15).contains(&seconds).then(|| (seconds * 1000.0).ceil() as u64)
}
