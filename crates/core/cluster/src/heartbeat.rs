//! Which packets may leave while `nodes.conf` is still being written.
//!
//! Votes must wait for the file. So must a new claim to slots, but every full header carries the sender's claim, and a node that
//! sends nothing is marked as failed. Heartbeats and messages therefore repeat the claim that was announced last, without the slots
//! that the node has lost since.

use bytes::Bytes;

use crate::codec::cursor::Cursor;
use crate::codec::header::LIGHT;
use crate::codec::{Header, Kind};

/// The last heartbeat that left with no write of `nodes.conf` outstanding.
#[derive(Default)]
pub struct AnnouncedClaim(Bytes);

fn type_of(packet: &[u8]) -> Option<u16> {
    Cursor(packet.get(12..)?).u16()
}

impl AnnouncedClaim {
    /// This packet leaves, and `nodes.conf` has what it promises.
    pub fn note(&mut self, packet: &Bytes) {
        if matches!(type_of(packet).and_then(Kind::of), Some(Kind::Ping | Kind::Pong | Kind::Meet)) {
            self.0 = packet.clone();
        }
    }

    /// The same packet without any new promise; `None` if it has to wait for the file.
    pub fn restrict(&self, packet: &Bytes) -> Option<Bytes> {
        let number = type_of(packet)?;
        match Kind::of(number)? {
            Kind::AuthRequest | Kind::AuthAck | Kind::Update | Kind::MfStart | Kind::Module => return None,
            _ if number & LIGHT != 0 => return Some(packet.clone()),
            Kind::Ping
            | Kind::Pong
            | Kind::Meet
            | Kind::Fail
            | Kind::Publish
            | Kind::PublishShard
            | Kind::Durability => {}
        }
        let (announced, ..) = Header::read(&mut Cursor(&self.0))?;
        let (mut header, count, extensions) = Header::read(&mut Cursor(packet))?;
        match (announced.replica_of, header.replica_of) {
            _ if announced.sender != header.sender => return None,
            // A replica claims nothing.
            (_, Some(_)) => return Some(packet.clone()),
            // A node that cannot record its promotion cannot serve either.
            (Some(_), None) => return None,
            (None, None) => {}
        }
        header.config_epoch = announced.config_epoch;
        header.slots.intersect(&announced.slots);
        let mut bytes = header.write(number, count, extensions);
        bytes.extend_from_slice(packet.get(bytes.len()..)?);
        Some(crate::codec::header::finish(bytes))
    }
}

#[cfg(test)]
mod tests {
    use newtypes::{Slot, SlotSet};

    use super::*;
    use crate::codec::{Flags, packet};
    use crate::id::{Epoch, NodeId};

    fn header(epoch: u64, owned: &[u16]) -> Header {
        let mut slots = SlotSet::new();
        owned.iter().for_each(|slot| _ = slots.insert(Slot::new(*slot).unwrap()));
        Header {
            port: 1,
            second_port: 0,
            bus_port: 2,
            current_epoch: Epoch(9),
            config_epoch: Epoch(epoch),
            offset: 5,
            sender: NodeId::parse(&[b'a'; 40]).unwrap(),
            slots,
            replica_of: None,
            ip: Vec::new(),
            flags: Flags::default(),
            state: 0,
            message_flags: 0,
            placement: 0,
            durability: 1,
            memory: 0,
            reported_offset: None,
            users: 0,
            route: 0,
            features: 0,
            digest: Default::default(),
        }
    }

    #[test]
    fn heartbeats_repeat_the_old_claim_and_votes_wait() {
        let pong = |header: &Header| packet::ping(Kind::Pong, header, &[], None);
        let (mut claim, new) = (AnnouncedClaim::default(), header(9, &[2, 3]));
        assert_eq!(claim.restrict(&pong(&new)), None);
        claim.note(&pong(&header(4, &[1, 2])));
        assert_eq!(claim.restrict(&pong(&new)), Some(pong(&header(4, &[2]))));
        assert_eq!(claim.restrict(&packet::fail(&new, new.sender)), Some(packet::fail(&header(4, &[2]), new.sender)));
        for kind in [Kind::AuthRequest, Kind::AuthAck] {
            assert_eq!(claim.restrict(&packet::bare(kind, &new)), None);
        }
        claim.note(&pong(&Header { replica_of: NodeId::parse(&[b'b'; 40]), ..header(4, &[1, 2]) }));
        assert_eq!(claim.restrict(&pong(&new)), None, "a promotion");
    }
}
