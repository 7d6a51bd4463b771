//! `MULTI`, `EXEC` and `WATCH`.
//!
//! Commands are queued in the proxy and sent as one part at `EXEC`, so a transaction needs no connection of its own.
//! `WATCH` does: it uses the client's private link until `EXEC`. With `cross-slot split`, a transaction without `WATCH`
//! or conditions runs as consecutive transactions of one slot each.

use command::Row;
use resp::error::{multi, proxy as errors};
use resp::{Args, Reply, integer};

use super::forward::{self, Place};
use super::merge::merge;
use super::split::Split;
use super::task::{Flow, Task, answer, call, encoded, fail, finish, reject, start};
use crate::class::{Class, Handling};
use crate::client::{Client, Run, Transaction, Watch};
use crate::frame;
use crate::link::{Link, Recipient};
use crate::part::{Form, Part, State, Target, Via};
use crate::router::{EMPTY_TRANSACTION, Router};
use crate::slab::Key;

pub fn multi(client: &mut Client) -> Flow {
    client.transaction = Some(Transaction::default());
    answer(client, Reply::ok)
}

pub fn discard(router: &mut Router, client: &mut Client) -> Flow {
    if client.transaction.take().is_none() {
        return reject(client, &multi::DISCARD_WITHOUT_MULTI);
    }
    unwatch(router, client);
    answer(client, Reply::ok)
}

pub fn queue(router: &mut Router, client: &mut Client, row: &Row, handling: Handling, args: Args<'_>) -> Flow {
    use Class::*;
    let Handling { class, writes } = handling;
    match class {
        Eval | EvalSha | Fcall => client.transaction.get_or_insert_default().calls_scripts = true,
        Forward | Split(_) | Blocking | Ping | Echo | Unwatch | Wait | ScanKey => {}
        // It changes nothing on the shared connection. StackExchange.Redis sends it after every script.
        Select if integer::parse(&args[1]) == Some(client.pool.profile.db.into()) => {}
        Primaries(_) | Subscribers(_) | PerNode | Scan | ScriptLoad | ScriptFlush | Kill | Info
            if !router.topology.is_cluster() => {}
        Refused => return reject(client, &errors::unsupported(row.fullname)),
        _ => return reject(client, &errors::unsupported_in_multi(row.fullname)),
    }
    let (cross, how) = match (forward::place(router, row, args), class) {
        (Ok(place), _) => return queue_at(client, args, place, writes),
        (Err(cross), Split(how)) if router.shared.settings.splits => (cross, how),
        (Err(cross), _) => {
            return reject(client, &forward::cross_slot(router, cross.0, cross.1, matches!(class, Split(_))));
        }
    };
    queue_split(router, client, row, args, &cross, how, writes)
}

fn queue_split(
    router: &Router,
    client: &mut Client,
    row: &Row,
    args: Args<'_>,
    cross: &forward::CrossSlot<'_>,
    how: crate::class::Merge,
    writes: bool,
) -> Flow {
    let split = match Split::new(router, row, args, cross) {
        Ok(split) => split,
        Err(error) => return reject(client, &error),
    };
    let transaction = client.transaction.get_or_insert_default();
    for piece in split.pieces() {
        let place = Place { slot: piece[0].0, key: args.at(piece[0].1 as usize), has_several_keys: piece.len() > 1 };
        append(transaction, Some(place), writes, |out| split.encode(piece, out));
    }
    transaction.joins.push(Some(split.join(how, false)));
    answer(client, Reply::queued)
}

/// Queues a command that is not split.
pub fn queue_at(client: &mut Client, args: Args<'_>, place: Option<Place<'_>>, writes: bool) -> Flow {
    let transaction = client.transaction.get_or_insert_default();
    append(transaction, place, writes, |out| args.encode_into(out));
    transaction.joins.push(None);
    answer(client, Reply::queued)
}

/// Makes the last run one for these keys.
fn enter(transaction: &mut Transaction, place: Option<Place<'_>>) {
    let continues = |run: &Run| run.place.as_ref().zip(place).is_none_or(|((slot, _), place)| *slot == place.slot);
    if !transaction.runs.last().is_some_and(continues) {
        transaction.runs.push(Run::default());
        transaction.bytes += size_of::<Run>();
    }
    if let (Some(run), Some(place)) = (transaction.runs.last_mut(), place) {
        let (_, first) = run.place.get_or_insert_with(|| (place.slot, place.key.to_vec()));
        run.has_several_keys |= place.has_several_keys || first != place.key;
    }
}

fn append(transaction: &mut Transaction, place: Option<Place<'_>>, writes: bool, encode: impl FnOnce(&mut Vec<u8>)) {
    enter(transaction, place);
    let run = transaction.runs.last_mut().expect("just entered");
    let before = run.requests.len();
    encode(&mut run.requests);
    run.writes |= writes;
    run.commands += 1;
    transaction.bytes += run.requests.len() - before + size_of::<Option<crate::part::Join>>();
}

fn target_of(run: &Run) -> Target {
    run.place.as_ref().map_or(Target::Home, |(slot, _)| Target::Slot(*slot))
}

fn part_of(transaction: &Transaction, run: &Run, target: Target, via: Via) -> Part {
    let (multi, exec) = EMPTY_TRANSACTION.split_at(b"*1\r\n$5\r\nMULTI\r\n".len());
    let request = [multi, &run.requests, transaction.conditional_exec.as_deref().unwrap_or(exec)].concat();
    let mut part = Part::new(request, target, run.writes).via(via).form(Form::Transaction(run.commands));
    part.calls_scripts = transaction.calls_scripts;
    part
}

pub fn exec(router: &mut Router, client: &mut Client, row: &Row, args: Args<'_>) -> Flow {
    let Some(mut transaction) = client.transaction.take() else { return reject(client, &multi::EXEC_WITHOUT_MULTI) };
    if transaction.runs.is_empty() {
        transaction.runs.push(Run::default());
    }
    let mut refusal = None;
    if args.len() > 1 && !transaction.is_aborted {
        transaction.conditional_exec = Some(encoded(args));
        match forward::place(router, row, args) {
            Ok(place) => enter(&mut transaction, place),
            Err(cross) => refusal = Some(forward::cross_slot(router, cross.0, cross.1, false)),
        }
    }
    if let Some(error) = refusal.or_else(|| obstacle(router, client, &transaction)) {
        unwatch(router, client);
        return reject(client, &error);
    }
    if let Some(watch) = client.watch.take() {
        return start(move |router, client| exec_watched(router, client, &transaction, &watch));
    }
    let [run] = &transaction.runs[..] else {
        return start(|router, client| exec_split(router, client, transaction, 0, Vec::new()));
    };
    let target = target_of(run);
    let is_admitted = router.admits(client, target, run.writes);
    let Some(via) = is_admitted.then(|| forward::choose_via(router, client, run.requests.len(), false)).flatten()
    else {
        client.transaction = Some(transaction);
        return Flow::Wait;
    };
    if run.has_several_keys {
        router.guard(client, target, run.writes);
    }
    let mut part = part_of(&transaction, run, target, via);
    part.delivery = client.delivery();
    router.submit(client, part);
    Flow::Done
}

/// Why the transaction cannot run at all.
fn obstacle(router: &Router, client: &Client, transaction: &Transaction) -> Option<resp::Error> {
    if transaction.is_aborted {
        return Some(multi::EXECABORT);
    }
    let mut places = transaction.runs.iter().filter_map(|run| run.place.as_ref());
    let can_split = transaction.conditional_exec.is_none();
    match &client.watch {
        Some(watch) => {
            let (_, other) = places.find(|(slot, _)| *slot != router.slot(&watch.key))?;
            Some(forward::cross_slot(router, &watch.key, other, false))
        }
        None if router.shared.settings.splits && can_split => None,
        None => Some(forward::cross_slot(router, &places.next()?.1, &places.next()?.1, can_split)),
    }
}

/// If the watched keys have moved or their link is gone, they count as modified.
fn exec_watched(router: &mut Router, client: &mut Client, transaction: &Transaction, watch: &Watch) -> Option<Task> {
    let Some(link) = watch.link.filter(|&key| router.links.get(key).is_some_and(Link::is_usable)) else {
        client.answer(Reply::null_array);
        return None;
    };
    let mut part = part_of(transaction, &transaction.runs[0], Target::Link(link), Via::Private);
    part.is_asking = watch.is_asking;
    call(router, client, part, |_, client, part| {
        client.answer(|reply| if part.state == State::Failed { reply.null_array() } else { reply.raw(part.reply()) });
        None
    })
}

/// Runs the transaction's runs from `next` on. `done` has the replies of the earlier ones.
fn exec_split(
    router: &mut Router,
    client: &mut Client,
    transaction: Transaction,
    next: usize,
    mut done: Vec<Part>,
) -> Option<Task> {
    let Some(run) = transaction.runs.get(next) else {
        let mut replies = done.iter().filter_map(|part| frame::elements(part.reply())).flatten();
        client.answer(|reply| {
            reply.array(transaction.joins.len());
            for join in &transaction.joins {
                let pieces: Vec<&[u8]> = replies.by_ref().take(join.as_ref().map_or(1, |join| join.parts)).collect();
                match join {
                    Some(join) => merge(join.merge, &pieces, &join.order, false, reply),
                    None => reply.raw(pieces[0]),
                }
            }
        });
        return None;
    };
    let via = if run.requests.len() >= forward::LARGE_REQUEST { Via::Private } else { client.via() };
    let (part, commands) = (part_of(&transaction, run, target_of(run), via), run.commands as usize);
    call(router, client, part, move |router, client, part| {
        if frame::elements(part.reply()).is_some_and(|replies| replies.count() == commands) {
            done.push(part);
            return exec_split(router, client, transaction, next + 1, done);
        }
        let unexpected = errors::UNEXPECTED_REPLY;
        let error = frame::error(part.reply()).unwrap_or(unexpected.text());
        if next == 0 {
            return fail(client, &resp::Error::foreign(error));
        }
        let mut pieces: usize = transaction.runs[..next].iter().map(|run| run.commands as usize).sum();
        let sizes = transaction.joins.iter().map(|join| join.as_ref().map_or(1, |join| join.parts));
        let whole = sizes.take_while(|&size| pieces.checked_sub(size).map(|left| pieces = left).is_some()).count();
        fail(client, &errors::transaction_cut(whole, pieces > 0, transaction.joins.len(), error))
    })
}

pub fn watch(router: &mut Router, client: &mut Client, args: Args<'_>) -> Flow {
    let key = client.watch.as_ref().map_or(&args[1], |watch| &watch.key).to_vec();
    let slot = router.slot(&key);
    if let Some(other) = args.from(1).iter().find(|other| router.slot(other) != slot) {
        return reject(client, &forward::cross_slot(router, &key, other, false));
    }
    let part = Part::new(encoded(args), Target::Slot(slot), false).via(Via::Private).form(Form::Watch);
    start(|router, client| {
        call(router, client, part, |router, client, part| {
            if frame::error(part.reply()).is_none() {
                let mut watch = Watch { key, link: part.link, is_asking: part.is_asking };
                if client.watch.as_ref().is_some_and(|earlier| earlier.link != watch.link) {
                    unwatch(router, client);
                    forget_keys(router, watch.link.take());
                }
                client.watch = Some(watch);
            }
            finish(client, part.reply())
        })
    })
}

pub fn unwatch(router: &mut Router, client: &mut Client) {
    forget_keys(router, client.watch.take().and_then(|watch| watch.link));
}

/// An empty transaction has the effect of `UNWATCH`, and the user is known to have permission for it.
fn forget_keys(router: &mut Router, link: Option<Key>) {
    if let Some(link) = link {
        router.send_aside(link, EMPTY_TRANSACTION, 2, Recipient::Nobody, 0);
    }
}
