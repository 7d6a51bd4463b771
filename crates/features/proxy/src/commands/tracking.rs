//! Client-side caching. A tracking client sends everything on private RESP3 links, whose invalidations it receives.

use resp::error::{client as client_errors, common, proxy as errors};
use resp::{Args, Reply};

use super::fan_out;
use super::task::{Flow, Task, answer, encoded, finish, reject, start};
use crate::client::{Client, Tracking};
use crate::frame;
use crate::link::Purpose;
use crate::part::{Part, Via};

/// `CLIENT TRACKING`
pub fn tracking(client: &mut Client, args: Args<'_>) -> Flow {
    if args[2].eq_ignore_ascii_case(b"off") {
        return start(|router, client| {
            if client.tracking.take().is_some() {
                router.release(client, |link| link.purpose == Purpose::Private);
            }
            client.answer(Reply::ok);
            None
        });
    }
    if !client.pool.profile.is_resp3 || has_option(args, "redirect") {
        return reject(client, &errors::TRACKING_NEEDS_RESP3);
    }
    let command = args.to_owned_args();
    start(|router, client| {
        for target in fan_out::live_shards(router) {
            router.submit(client, Part::new(encoded(command.as_args()), target, false).via(Via::Private).for_task());
        }
        Some(Task::new(|router, client, parts| {
            let refused = parts.iter().find(|part| frame::error(part.reply()).is_some());
            let accepted =
                |key| parts.iter().any(|part| part.link == Some(key) && frame::error(part.reply()).is_none());
            // All private links must be in the same state. Those that differ are replaced.
            let mut differs = false;
            for key in client.links.clone() {
                let is_private =
                    router.links.get(key).is_some_and(|link| link.is_usable() && link.purpose == Purpose::Private);
                if is_private && accepted(key) == refused.is_some() {
                    router.release(client, |link| link.key == key);
                    differs = true;
                }
            }
            if differs {
                client.invalidate_all();
            }
            client.needs_restore = true;
            if refused.is_none() {
                let tracking = client.tracking.get_or_insert(Tracking { commands: Vec::new(), owes_flush: false });
                tracking.commands.retain(|earlier| *earlier != command);
                tracking.commands.push(command);
            }
            finish(client, refused.unwrap_or(&parts[0]).reply())
        }))
    })
}

/// `CLIENT CACHING`, which is sent together with the next request.
pub fn caching(client: &mut Client, args: Args<'_>) -> Flow {
    let Some(command) = client.tracking.as_ref().and_then(|tracking| tracking.commands.last()) else {
        return reject(client, &client_errors::CACHING_NEEDS_OPT);
    };
    let (caches, mode, error) = match &args[2].to_ascii_lowercase()[..] {
        b"yes" => (true, "optin", client_errors::CACHING_YES),
        b"no" => (false, "optout", client_errors::CACHING_NO),
        _ => return reject(client, &common::SYNTAX),
    };
    if !has_option(command.as_args(), mode) {
        return reject(client, &error);
    }
    client.next_caching = Some(caches);
    answer(client, Reply::ok)
}

fn has_option(tracking: Args<'_>, name: &str) -> bool {
    let mut options = tracking.from(3).iter();
    while let Some(option) = options.next() {
        if option.eq_ignore_ascii_case(name.as_bytes()) {
            return true;
        }
        if option.eq_ignore_ascii_case(b"prefix") {
            options.next();
        }
    }
    false
}
