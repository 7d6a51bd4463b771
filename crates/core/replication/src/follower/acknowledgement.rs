//! `REPLCONF ACK`. Redis, Valkey and earlier releases ignore the words that they do not know.

use resp::encode;

use super::Store;

pub(super) struct Acknowledgement {
    /// The stream is stored up to here, with its effects on the state files.
    pub offset: u64,
    /// The primary must not hand over to this replica.
    pub declines: bool,
    /// This replica makes progress, but stores only as fast as it applies. The primary waits for it.
    pub is_limited: bool,
    /// The stream has arrived up to here, inside a large operation.
    pub arrived: Option<u64>,
}

impl Acknowledgement {
    pub fn encode(&self, store: &impl Store) -> Vec<u8> {
        let end = self.offset.to_string();
        let fsynced = store.durable_offset().map(|offset| offset.to_string());
        let ack = store.roster_ack(self.offset).map(|ack| ack.to_string());
        let health = store.health().map(|health| health.to_string());
        let arrived = self.arrived.map(|offset| offset.to_string());
        let mut args = Vec::with_capacity(18);
        args.extend([&b"REPLCONF"[..], b"ACK", end.as_bytes()]);
        args.extend(fsynced.iter().flat_map(|offset| [&b"FACK"[..], offset.as_bytes()]));
        if self.declines {
            args.extend([&b"STOPPING"[..], b"1"]);
        }
        if self.is_limited {
            args.extend([&b"APPLYING"[..], b"1"]);
        }
        args.extend(arrived.iter().flat_map(|offset| [&b"ARRIVED"[..], offset.as_bytes()]));
        // The primary would take a member that the list omits for a standby.
        if store.is_unlisted_member() {
            args.extend([&b"MEMBER"[..], b"1"]);
        }
        args.extend(health.iter().flat_map(|health| [&b"HEALTH"[..], health.as_bytes()]));
        args.extend(ack.iter().flat_map(|ack| [&b"DURABILITY"[..], ack.as_bytes()]));
        let mut bytes = Vec::with_capacity(256);
        encode::command(&mut bytes, &args);
        bytes
    }
}
