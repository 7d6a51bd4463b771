//! Connects the roster's machine to the cluster's, and makes this node a witness for all shards.
//!
//! ```text
//!   <group> request <Request>  ─►  the witness's file  ─►  <group> record <Record>
//! ```

use std::sync::Arc;

use ::cluster::{NodeId, Participation, View};
use replication::durability::{Gate, WitnessFile};
use roster::{GroupId, Promotion, Record, Request, Witnesses};

use crate::cluster::ClusterNode;
use crate::server::{LogLevel, Server};

/// See the head of this file.
#[derive(Default)]
pub(super) struct Witness {
    /// Read when the first request comes.
    memory: Option<(WitnessFile, Witnesses)>,
    /// The view that the roster's machine was last told of.
    view: Option<Arc<View>>,
    has_failed: bool,
}

impl Witness {
    /// Passes on what either machine has for the other.
    pub fn exchange(&mut self, server: &Server, node: &ClusterNode) {
        let (messages, candidacy) = node.with(|it, _| (it.take_durability_messages(), it.take_candidacy()));
        let view = node.view();
        let (me, group) = (view.me().id, GroupId::named(view.me().shard.as_bytes()));
        let (mut requests, mut records) = (Vec::new(), Vec::new());
        for (sender, message) in messages {
            match parse(&message) {
                Some((of, Message::Request(request))) => requests.push((sender, of, request)),
                Some((of, Message::Record(record))) if of == group => records.push((sender, record)),
                _ => {}
            }
        }
        let mut outgoing = Vec::new();
        loop {
            for (asker, of, record) in self.answer(server, node, &view, std::mem::take(&mut requests)) {
                match asker == me {
                    true => records.push((me, record)),
                    false => outgoing.push((asker, format!("{of} record {record}"))),
                }
            }
            let asked = server.durability.with(|state, at| {
                let is_known = self.view.as_ref().is_some_and(|known| Arc::ptr_eq(known, &view));
                if !is_known && (state.member.is_on() || state.member.stored().roster.is_some()) {
                    server.enter_shard(state, at);
                    self.view = Some(view.clone());
                }
                records.drain(..).for_each(|(witness, record)| state.member.hear(at, witness.as_str(), &record));
                // Another thread may have moved the machine to another shard since `view` was read.
                if state.member.shard() == Some(group) { state.member.take_requests() } else { Vec::new() }
            });
            for (name, request) in asked.into_iter().flatten() {
                match NodeId::parse(name.as_bytes()) {
                    Some(to) if to != me => outgoing.push((to, format!("{group} request {request}"))),
                    _ => requests.push((me, group, request)),
                }
            }
            if requests.is_empty() {
                break;
            }
        }
        let part = server.durability.with(|state, at| {
            match candidacy.map(|candidacy| state.member.take_over(at, candidacy.is_planned)) {
                Some(Promotion::Refused(reason)) => {
                    server.host.log(LogLevel::Warning, &format!("Durability: takeover refused: {}", reason.text()));
                }
                Some(Promotion::Now | Promotion::Pending) | None => {}
            }
            let is_deposed = matches!(state.gate(at.now), Gate::Deposed(_));
            Participation {
                is_active: state.member.roster().is_some(),
                is_member: state.member.is_member(),
                is_deposed,
            }
        });
        let now = server.engine.now();
        node.with(|machine, out| {
            machine.participate(now, part.unwrap_or_default(), out);
            outgoing.iter().for_each(|(to, message)| machine.send_durability(now, to, message.as_bytes(), out));
        });
    }

    /// Applies requests, and returns the answers once they are durable.
    fn answer(
        &mut self,
        server: &Server,
        node: &ClusterNode,
        view: &View,
        requests: Vec<(NodeId, GroupId, Request)>,
    ) -> Vec<(NodeId, GroupId, Record)> {
        if requests.is_empty() {
            return Vec::new();
        }
        let (file, witnesses) = self.memory.get_or_insert_with(|| {
            let file = WitnessFile::beside(&node.file.path());
            let witnesses = file.load(&*server.disk, &*server.host);
            (file, witnesses)
        });
        let is_shard =
            |group: &str| view.nodes().iter().any(|it| GroupId::named(it.shard.as_bytes()).to_string() == group);
        witnesses.prune(2 * view.nodes().len() + 16, is_shard);
        let apply = |(asker, of, request): (NodeId, GroupId, Request)| {
            (asker, of, witnesses.answer(&of.to_string(), Some(&request)).clone())
        };
        let answers = requests.into_iter().map(apply).collect();
        if let Some(Err(error)) = witnesses.unsaved().map(|bytes| file.save(&*server.disk, &bytes)) {
            if !std::mem::replace(&mut self.has_failed, true) {
                let text = format!("Durability: cannot write the witness file, so this node has no vote: {error}");
                server.host.log(LogLevel::Warning, &text);
            }
            return Vec::new();
        }
        witnesses.saved();
        self.has_failed = false;
        answers
    }
}

enum Message {
    Request(Request),
    Record(Record),
}

fn parse(message: &[u8]) -> Option<(GroupId, Message)> {
    let (group, rest) = std::str::from_utf8(message).ok()?.split_once(' ')?;
    let message = match rest.split_once(' ')? {
        ("request", text) => Message::Request(text.parse().ok()?),
        ("record", text) => Message::Record(text.parse().ok()?),
        _ => return None,
    };
    Some((group.parse().ok()?, message))
}
