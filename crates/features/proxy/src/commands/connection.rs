//! `CLIENT`: its subcommands describe and control the proxy's own clients.

use command::Row;
use resp::error::{client as client_errors, common, proxy as errors};
use resp::{Args, Error, Reply, integer};

use super::session::{is_printable, update_info};
use super::task::{Flow, answer, call, fail, finish, reject, start};
use super::{forward, tracking};
use crate::client::Client;
use crate::frame;
use crate::part::{Form, Part, Target};
use crate::router::Router;
use crate::shared::{Activity, ClientInfo};

pub fn command(router: &mut Router, client: &mut Client, row: &'static Row, args: Args<'_>) -> Flow {
    update_info(router, client, |info| {
        info.activity = Activity { at: router.now, command: client.last_command, ..Activity::default() }
    });
    match row.name() {
        "id" => {
            let id = client.id as i64;
            answer(client, |reply| reply.integer(id))
        }
        "getname" => {
            let name = router.shared.infos.lock().get(&client.id).map_or_default(|info| info.name.clone());
            answer(client, |reply| if name.is_empty() { reply.null() } else { reply.bulk(&name) })
        }
        "setname" if !is_printable(&args[2]) => reject(client, &client_errors::NAME),
        "setname" => {
            update_info(router, client, |info| info.name = args[2].to_vec());
            answer(client, Reply::ok)
        }
        "setinfo" => set_info(router, client, args),
        "info" => {
            let line = router.shared.infos.lock().get(&client.id).map(|info| describe(client.id, info, router.now));
            answer(client, |reply| reply.verbatim(b"txt", line.unwrap_or_default().as_bytes()))
        }
        "list" | "kill" => match Filter::parse(row, args) {
            Ok(filter) => list_or_kill(row.name(), filter),
            Err(error) => reject(client, &error),
        },
        "reply" => reply_mode(client, &args[2]),
        "tracking" => tracking::tracking(client, args),
        "caching" => tracking::caching(client, args),
        "trackinginfo" | "getredir" => forward::request(router, client, args, None, false, Form::Command, false),
        // The proxy sends no redirections, so no capability makes a difference.
        "capa" => answer(client, Reply::ok),
        _ => reject(client, &errors::unsupported(row.fullname)),
    }
}

fn set_info(router: &Router, client: &mut Client, args: Args<'_>) -> Flow {
    let is_name = args[2].eq_ignore_ascii_case(b"lib-name");
    if !is_name && !args[2].eq_ignore_ascii_case(b"lib-ver") {
        return reject(client, &client_errors::setinfo_option(&args[2]));
    }
    if !is_printable(&args[3]) {
        return reject(client, &client_errors::setinfo_value(&args[2]));
    }
    update_info(router, client, |info| {
        *if is_name { &mut info.lib_name } else { &mut info.lib_version } = args[3].to_vec()
    });
    answer(client, Reply::ok)
}

fn reply_mode(client: &mut Client, mode: &[u8]) -> Flow {
    match &mode.to_ascii_lowercase()[..] {
        b"on" => {
            (client.replies_off, client.is_silent) = (false, false);
            return answer(client, Reply::ok);
        }
        b"off" => client.replies_off = true,
        b"skip" => client.skips_reply = true,
        _ => return reject(client, &common::SYNTAX),
    }
    Flow::Done
}

fn describe(id: u64, info: &ClientInfo, now: u64) -> String {
    let [channels, patterns, shard_channels] = info.subscriptions;
    let Activity { at, command, is_blocked, multi, input_bytes, queued_bytes, output_bytes } = info.activity;
    let (multi_len, multi_bytes) = multi.map_or((-1, 0), |(len, bytes)| (len as i64, bytes));
    let flags = [(is_subscriber(info), 'P'), (multi.is_some(), 'x'), (is_blocked, 'b')];
    let flags: String = flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).collect();
    // The proxy has no fixed buffers and no reply list, but libraries require their fields.
    format!(
        "id={id} addr={} laddr={} fd={} name={} age={} idle={} flags={} db={} sub={channels} psub={patterns} \
         ssub={shard_channels} multi={multi_len} qbuf={input_bytes} qbuf-free=0 argv-mem={queued_bytes} \
         multi-mem={multi_bytes} obl=0 oll=0 omem={output_bytes} tot-mem={} events={} cmd={} user={} redir=-1 resp={} \
         lib-name={} lib-ver={}\n",
        info.peer.address,
        info.peer.local_address,
        info.peer.fd,
        String::from_utf8_lossy(&info.name),
        now.saturating_sub(info.connected_at) / 1000,
        now.saturating_sub(at.max(info.connected_at)) / 1000,
        if flags.is_empty() { "N" } else { &flags },
        info.db,
        input_bytes + queued_bytes + multi_bytes + output_bytes,
        if output_bytes > 0 { "rw" } else { "r" },
        command.unwrap_or("NULL"),
        info.user.escape_ascii(),
        info.resp,
        String::from_utf8_lossy(&info.lib_name),
        String::from_utf8_lossy(&info.lib_version),
    )
}

fn is_subscriber(info: &ClientInfo) -> bool {
    info.subscriptions != [0; 3]
}

/// Which clients `CLIENT LIST` or `CLIENT KILL` means.
#[derive(Default)]
struct Filter {
    ids: Vec<u64>,
    /// Lower-case names of options, with their values.
    options: Vec<(Vec<u8>, Vec<u8>)>,
    skips_self: bool,
    /// `CLIENT KILL address`, which answers `OK` or an error.
    is_old_form: bool,
}

impl Filter {
    fn parse(row: &Row, args: Args<'_>) -> Result<Filter, Error> {
        let mut filter = Filter { skips_self: row.name() == "kill", ..Filter::default() };
        if filter.skips_self && args.len() == 3 {
            let options = vec![(b"addr".to_vec(), args[2].to_vec())];
            return Ok(Filter { options, is_old_form: true, ..Filter::default() });
        }
        let mut words = args.from(2).iter().peekable();
        while let Some(option) = words.next().map(<[u8]>::to_ascii_lowercase) {
            let value = words.next().ok_or(common::SYNTAX)?;
            match &option[..] {
                b"id" => {
                    let id = |word: &[u8]| integer::parse_unsigned(word).filter(|&id| id > 0);
                    filter.ids.push(id(value).ok_or(client_errors::CLIENT_ID)?);
                    while let Some(more) = words.next_if(|word| id(word).is_some()) {
                        filter.ids.extend(id(more));
                    }
                }
                b"skipme" => filter.skips_self = value.eq_ignore_ascii_case(b"yes"),
                b"addr" | b"laddr" | b"user" | b"name" | b"type" => filter.options.push((option, value.to_vec())),
                _ => return Err(errors::unsupported(&format!("{} {}", row.fullname, option.escape_ascii()))),
            }
        }
        Ok(filter)
    }

    fn matches(&self, id: u64, info: &ClientInfo, own_id: u64) -> bool {
        let holds = |(option, value): &(Vec<u8>, Vec<u8>)| match &option[..] {
            b"addr" => info.peer.address.as_bytes() == value,
            b"laddr" => info.peer.local_address.as_bytes() == value,
            b"user" => info.user == *value,
            b"name" => info.name == *value,
            _ => value.eq_ignore_ascii_case(if is_subscriber(info) { b"pubsub" } else { b"normal" }),
        };
        !info.is_killed
            && (self.ids.is_empty() || self.ids.contains(&id))
            && !(self.skips_self && id == own_id)
            && self.options.iter().all(holds)
    }
}

/// The servers decide whether the user may run the command: it is first sent with an ID that no client has.
fn list_or_kill(name: &'static str, filter: Filter) -> Flow {
    let check = Part::ask(&["CLIENT", name, "ID", &i64::MAX.to_string()], Target::Any);
    start(move |router, client| {
        call(router, client, check, move |router, client, part| {
            if frame::error(part.reply()).is_some() {
                return finish(client, part.reply());
            }
            let mut infos = router.shared.infos.lock();
            let own_id = client.id;
            let matching = infos.iter_mut().filter(|(id, info)| filter.matches(**id, info, own_id));
            if name == "list" {
                let text: String = matching.map(|(&id, info)| describe(id, info, router.now)).collect();
                client.answer(|reply| reply.verbatim(b"txt", text.as_bytes()));
                return None;
            }
            let mut killed = 0;
            for (&id, info) in matching {
                // The caller still gets its reply.
                *if id == own_id { &mut client.is_closing } else { &mut info.is_killed } = true;
                killed += 1;
            }
            router.shared.process.wake_workers();
            if filter.is_old_form && killed == 0 {
                return fail(client, &client_errors::NO_SUCH_CLIENT);
            }
            client.answer(|reply| if filter.is_old_form { reply.ok() } else { reply.integer(killed) });
            None
        })
    })
}
