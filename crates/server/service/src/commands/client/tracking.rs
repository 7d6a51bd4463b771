//! CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO: what a client says of the copies that it keeps of keys.
//!
//! The conditions are asked in the order of the peers; whoever breaks several hears of the same one.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node::clients::tracking::Wish;
use node::server::Server;
use resp::error::{self, Error};
use session::{Choice, Client, Flag};
use structures::number;

use super::super::{Call, Done};

pub(super) fn tracking(call: &mut Call<'_, '_>) -> Done {
    let (args, server) = (call.args, call.executor.server);
    let mut wish = Wish::default();
    let (mut opt_in, mut opt_out) = (false, false);
    let mut next = 3;
    while let Some(word) = args.get(next) {
        let value = args.get(next + 1);
        next += 1;
        match (word.to_ascii_lowercase().as_slice(), value) {
            (b"redirect", Some(id)) => {
                next += 1;
                if wish.redirect != 0 {
                    return Err(error::client::REDIRECT_TWICE);
                }
                wish.redirect = redirect(server, id)?;
            }
            (b"prefix", Some(prefix)) => {
                next += 1;
                wish.prefixes.push(prefix);
            }
            (b"bcast", _) => wish.broadcast = true,
            (b"optin", _) => opt_in = true,
            (b"optout", _) => opt_out = true,
            (b"noloop", _) => wish.no_loop = true,
            _ => return Err(error::common::SYNTAX),
        }
    }
    match args.at(2).to_ascii_lowercase().as_slice() {
        b"on" => {
            wish.choice = match (opt_in, opt_out) {
                (true, _) => Choice::Named,
                (_, true) => Choice::NotNamed,
                _ => Choice::All,
            };
            may_begin(call.client, &wish, opt_in && opt_out)?;
            server.tracker(call.executor.counters).begin(call.client, wish);
        }
        b"off" => server.tracker(call.executor.counters).end(call.client),
        _ => return Err(error::common::SYNTAX),
    }
    call.client.out.ok();
    Ok(())
}

/// The client that is to hear. It must be there now, though it may be gone later.
fn redirect(server: &Server, id: &[u8]) -> Result<u64, Error> {
    let id = number::parse_i64(id).ok_or(error::common::NOT_INTEGER)?;
    match u64::try_from(id).ok().filter(|id| server.clients.connected.get(*id).is_some()) {
        Some(id) => Ok(id),
        None => Err(error::client::REDIRECT_NO_CLIENT),
    }
}

/// Whether what is wished for agrees with itself, and with what the client has said before.
fn may_begin(client: &Client, wish: &Wish<'_>, both: bool) -> Result<(), Error> {
    if !wish.broadcast && !wish.prefixes.is_empty() {
        return Err(error::client::PREFIX_NEEDS_BCAST);
    }
    let present = client.tracks.as_deref();
    if present.is_some_and(|tracks| tracks.prefixes.is_some() != wish.broadcast) {
        return Err(error::client::BCAST_SWITCH);
    }
    if wish.broadcast && wish.choice != Choice::All {
        return Err(error::client::OPT_WITH_BCAST);
    }
    if both {
        return Err(error::client::OPTIN_AND_OPTOUT);
    }
    if present.is_some_and(|tracks| {
        tracks.choice != Choice::All && wish.choice != Choice::All && tracks.choice != wish.choice
    }) {
        return Err(error::client::OPT_SWITCH);
    }
    let overlaps = |a: &[u8], b: &[u8]| a.starts_with(b) || b.starts_with(a);
    for (at, prefix) in wish.prefixes.iter().enumerate() {
        let known = present.iter().flat_map(|tracks| tracks.prefixes.iter().flatten());
        if let Some(known) = known.map(Arc::as_ref).find(|known| overlaps(known, prefix)) {
            return Err(error::client::prefix_overlaps_existing(prefix, known));
        }
        if let Some(other) = wish.prefixes[at + 1..].iter().find(|other| overlaps(other, prefix)) {
            return Err(error::client::prefix_overlaps_provided(prefix, other));
        }
    }
    Ok(())
}

/// Says whether the keys of the next command count, or of the next transaction.
pub(super) fn caching(call: &mut Call<'_, '_>) -> Done {
    let Some(tracks) = &mut call.client.tracks else { return Err(error::client::CACHING_NEEDS_OPT) };
    match call.args.at(2).to_ascii_lowercase().as_slice() {
        b"yes" if tracks.choice == Choice::Named => tracks.caching = true,
        b"yes" => return Err(error::client::CACHING_YES),
        b"no" if tracks.choice == Choice::NotNamed => tracks.caching = true,
        b"no" => return Err(error::client::CACHING_NO),
        _ => return Err(error::common::SYNTAX),
    }
    call.client.out.ok();
    Ok(())
}

/// Who hears in this client's place: 0 nobody, -1 it keeps no copies.
fn redirection(client: &Client) -> i64 {
    client.tracks.as_ref().map_or(-1, |_| client.info.redirect.load(Ordering::Relaxed) as i64)
}

pub(super) fn getredir(call: &mut Call<'_, '_>) -> Done {
    let id = redirection(call.client);
    call.client.out.integer(id);
    Ok(())
}

pub(super) fn trackinginfo(call: &mut Call<'_, '_>) -> Done {
    let client = &mut *call.client;
    let mut flags: Vec<&[u8]> = vec![if client.tracks.is_some() { b"on" } else { b"off" }];
    if let Some(tracks) = &client.tracks {
        if tracks.prefixes.is_some() {
            flags.push(b"bcast");
        }
        let (choice, said): (&[u8], &[u8]) = match tracks.choice {
            Choice::All => (b"", b""),
            Choice::Named => (b"optin", b"caching-yes"),
            Choice::NotNamed => (b"optout", b"caching-no"),
        };
        if tracks.choice != Choice::All {
            flags.push(choice);
            flags.extend(tracks.caching.then_some(said));
        }
        flags.extend(client.info.is(Flag::NoLoop).then_some(&b"noloop"[..]));
        flags.extend(client.info.is(Flag::BrokenRedirect).then_some(&b"broken_redirect"[..]));
    }
    let redirect = redirection(client);
    let out = &mut client.out;
    out.map(3);
    out.bulk(b"flags");
    out.set(flags.len());
    flags.iter().for_each(|flag| out.bulk(flag));
    out.bulk(b"redirect");
    out.integer(redirect);
    out.bulk(b"prefixes");
    let prefixes = client.tracks.as_ref().and_then(|tracks| tracks.prefixes.as_ref());
    out.array(prefixes.map_or(0, |prefixes| prefixes.len()));
    prefixes.into_iter().flatten().for_each(|prefix| out.bulk(prefix));
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    /// What Valkey 9.1 answers.
    #[test]
    fn contradictions_are_refused() {
        let mut node = Node::start("");
        let client = node.connect();
        for (said, answer) in [
            (
                "CACHING yes",
                "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT",
            ),
            ("TRACKING maybe", "syntax error"),
            ("TRACKING on REDIRECT", "syntax error"),
            ("TRACKING on REDIRECT x", "value is not an integer or out of range"),
            ("TRACKING on REDIRECT 77", "The client ID you want redirect to does not exist"),
            ("TRACKING on REDIRECT 1 REDIRECT 1", "A client can only redirect to a single other client"),
            ("TRACKING on PREFIX a", "PREFIX option requires BCAST mode to be enabled"),
            ("TRACKING on BCAST OPTIN", "OPTIN and OPTOUT are not compatible with BCAST"),
            ("TRACKING on OPTIN OPTOUT", "You can't specify both OPTIN mode and OPTOUT mode"),
            ("TRACKING on BCAST PREFIX ab PREFIX a", "Prefix 'ab' overlaps with another provided prefix 'a'."),
        ] {
            let heard = node.say(client, &format!("CLIENT {said}"));
            assert!(heard.starts_with(&format!("-ERR {answer}")), "{said}: {heard}");
        }
        assert_eq!(node.say(client, "CLIENT TRACKING on OPTIN"), "+OK\r\n");
        for (said, answer) in [
            ("TRACKING on BCAST", "You can't switch BCAST mode on/off"),
            ("TRACKING on OPTOUT", "You can't switch OPTIN/OPTOUT mode"),
            ("CACHING no", "CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."),
            ("CACHING perhaps", "syntax error"),
        ] {
            let heard = node.say(client, &format!("CLIENT {said}"));
            assert!(heard.starts_with(&format!("-ERR {answer}")), "{said}: {heard}");
        }
        assert_eq!(node.say(client, "CLIENT CACHING yes"), "+OK\r\n");
        assert!(node.say(client, "CLIENT TRACKINGINFO").contains("caching-yes"));
        node.say(client, "GET k");
        assert!(!node.say(client, "CLIENT TRACKINGINFO").contains("caching-yes"), "it was said for one command");
        assert!(node.say(client, "CLIENT INFO").contains(" flags=t "));
    }
}
