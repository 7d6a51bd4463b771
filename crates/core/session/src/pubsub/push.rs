//! What clients hear that keep copies of keys: that these are of no use any more.
//!
//! Who speaks RESP3 hears it between its replies. For RESP2 there is a channel of that name, for clients that subscribe on behalf of
//! others (CLIENT TRACKING … REDIRECT).
//!
//! Messages are counted until they have been sent: keys that are evicted cause some, and must not have others evicted for the room
//! that these take.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use resp::reply::{Proto, Reply};

/// The channel on which RESP2 clients hear of it.
const CHANNEL: &[u8] = b"__redis__:invalidate";

/// Something that a client hears without having asked, in both protocol versions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Push {
    resp2: Bytes,
    resp3: Bytes,
}

/// How many bytes of messages there are that have not been sent.
pub type Unheard = Arc<AtomicU64>;

/// A message as long as somebody is still to be sent it.
struct Counted {
    bytes: Vec<u8>,
    unheard: Unheard,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.unheard.fetch_sub(self.bytes.capacity() as u64, Ordering::Relaxed);
    }
}

impl Push {
    fn encoded(unheard: &Unheard, write: impl Fn(&mut Reply)) -> Arc<Self> {
        let encode = |proto| {
            let mut reply = Reply::new(proto);
            write(&mut reply);
            let bytes = reply.bytes.into_vec();
            unheard.fetch_add(bytes.capacity() as u64, Ordering::Relaxed);
            Bytes::from_owner(Counted { bytes, unheard: unheard.clone() })
        };
        Arc::new(Push { resp2: encode(Proto::Resp2), resp3: encode(Proto::Resp3) })
    }

    fn invalidation(unheard: &Unheard, what: impl Fn(&mut Reply)) -> Arc<Self> {
        Self::encoded(unheard, |reply| {
            if reply.is_resp3() {
                reply.push(2);
                reply.bulk(b"invalidate");
            } else {
                reply.push(3);
                reply.bulk(b"message");
                reply.bulk(CHANNEL);
            }
            what(reply);
        })
    }

    /// These keys have changed.
    pub fn changed(names: &[&[u8]], unheard: &Unheard) -> Arc<Self> {
        Self::invalidation(unheard, |reply| {
            reply.array(names.len());
            names.iter().for_each(|name| reply.bulk(name));
        })
    }

    /// Whatever was read before may have changed.
    pub fn all_changed(unheard: &Unheard) -> Arc<Self> {
        Self::invalidation(unheard, Reply::null)
    }

    /// The client that was to hear it is gone.
    pub fn redirection_broken(client: u64, unheard: &Unheard) -> Arc<Self> {
        Self::encoded(unheard, |reply| {
            reply.push(2);
            reply.bulk(b"tracking-redir-broken");
            reply.integer(client as i64);
        })
    }

    /// The bytes for a client of this version.
    pub fn bytes(&self, proto: Proto) -> &Bytes {
        match proto {
            Proto::Resp2 => &self.resp2,
            Proto::Resp3 => &self.resp3,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What Valkey 9.1 sends.
    #[test]
    fn keys_are_named_in_both_protocols() {
        let unheard = Unheard::default();
        let keys = Push::changed(&[b"k"], &unheard);
        assert_eq!(&keys.resp3[..], b">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
        assert_eq!(&keys.resp2[..], b"*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n*1\r\n$1\r\nk\r\n");
        let all = Push::all_changed(&unheard);
        assert_eq!(&all.resp3[..], b">2\r\n$10\r\ninvalidate\r\n_\r\n");
        assert!(all.resp2.ends_with(b"$20\r\n__redis__:invalidate\r\n$-1\r\n"));
        let broken = Push::redirection_broken(7, &unheard);
        assert_eq!(&broken.resp3[..], b">2\r\n$21\r\ntracking-redir-broken\r\n:7\r\n");
        let sent = keys.resp3.slice(3..);
        drop((keys, all, broken));
        assert!(unheard.load(Ordering::Relaxed) > 0, "a part of it is still to be sent");
        drop(sent);
        assert_eq!(unheard.load(Ordering::Relaxed), 0);
    }
}
