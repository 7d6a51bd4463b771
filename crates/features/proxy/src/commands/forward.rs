//! Requests that go to one node unchanged. This is the hot path.

use command::{Flags, Group, Row};
use resp::Args;
use resp::error::proxy as errors;

use super::task::{Flow, reject};
use crate::client::Client;
use crate::part::{Form, Part, Target, Via};
use crate::router::Router;

/// A request of this size gets a private link. It would delay other clients, and a server that rejects it as too large
/// closes the connection.
pub const LARGE_REQUEST: usize = 1 << 20;

/// The slot of a request's keys.
#[derive(Clone, Copy)]
pub struct Place<'a> {
    pub slot: u16,
    pub key: &'a [u8],
    pub has_several_keys: bool,
}

/// Two keys in different slots.
pub struct CrossSlot<'a>(pub &'a [u8], pub &'a [u8]);

/// The error for two keys in different slots. `can_split` says whether `cross-slot split` would allow the request.
#[cold]
pub fn cross_slot(router: &Router, one: &[u8], other: &[u8], can_split: bool) -> resp::Error {
    let error = errors::cross_slot(one, other, can_split);
    router.shared.log_cross_slot(error.text());
    error
}

/// `None` if the request has no keys. Malformed requests have none, and the server rejects them.
#[inline]
pub fn place<'a>(router: &Router, row: &Row, args: Args<'a>) -> Result<Option<Place<'a>>, CrossSlot<'a>> {
    if !router.topology.is_cluster() {
        return Ok(Some(Place { slot: 0, key: b"", has_several_keys: false }));
    }
    if let Some(key) = row.only_key(args) {
        return Ok(Some(Place { slot: router.slot(key), key, has_several_keys: false }));
    }
    let keys = row.routed_by(&args).unwrap_or_default();
    let mut keys = keys.iter().map(|key| args.at(key.index as usize));
    let Some(key) = keys.next() else { return Ok(None) };
    let mut place = Place { slot: router.slot(key), key, has_several_keys: false };
    for other in keys.filter(|other| *other != key) {
        if router.slot(other) != place.slot {
            return Err(CrossSlot(key, other));
        }
        place.has_several_keys = true;
    }
    Ok(Some(place))
}

#[inline]
pub fn command(router: &mut Router, client: &mut Client, row: &Row, args: Args<'_>, writes: bool, form: Form) -> Flow {
    if matches!(row.group, Group::Family(_)) && !row.has_keys() && client.via() == Via::Shared {
        // A query may take long or wait for other shards, which would delay the other clients of a shared link.
        if !client.queue.is_empty() {
            return Flow::Wait;
        }
        client.dedicate();
    }
    match place(router, row, args) {
        Ok(place) => {
            let is_keyed_read = form == Form::Command && row.has(Flags::READONLY) && row.has_keys();
            request(router, client, args, place, writes, form, is_keyed_read)
        }
        Err(CrossSlot(one, other)) => reject(client, &cross_slot(router, one, other, false)),
    }
}

#[inline]
pub fn request(
    router: &mut Router,
    client: &mut Client,
    args: Args<'_>,
    place: Option<Place<'_>>,
    writes: bool,
    form: Form,
    suits_replica: bool,
) -> Flow {
    let target = match place {
        Some(place) => Target::Slot(place.slot),
        None if writes || form == Form::Script => Target::Home,
        None => Target::Any,
    };
    if client.is_gone && !writes {
        return Flow::Done;
    }
    let len = args.raw().map_or(0, <[u8]>::len);
    if !router.admits(client, target, writes) {
        return Flow::Wait;
    }
    let Some(via) = choose_via(router, client, len, suits_replica) else { return Flow::Wait };
    if place.is_some_and(|place| place.has_several_keys) {
        router.guard(client, target, writes);
    }
    let mut request = router.buffer(len);
    args.encode_into(&mut request);
    let mut part = Part::new(request, target, writes);
    (part.via, part.form, part.delivery) = (via, form, client.delivery());
    part.calls_scripts = form == Form::Script;
    router.submit(client, part);
    Flow::Done
}

/// The kind of link for a request of `len` bytes, or `None` if it must wait for the client's earlier requests.
#[inline]
pub fn choose_via(router: &Router, client: &mut Client, len: usize, suits_replica: bool) -> Option<Via> {
    match client.via() {
        Via::Shared if len >= LARGE_REQUEST => client.queue.is_empty().then(|| {
            client.is_exclusive = true;
            Via::Private
        }),
        _ if suits_replica && router.may_read_replica(client) => {
            client.reads_replicas = true;
            Some(Via::Replica)
        }
        via => Some(via),
    }
}
