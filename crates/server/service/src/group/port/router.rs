//! Decides where the connections of the group port go, without I/O.
//!
//! ```text
//!              ┌── this server leads ────────────────────────────────────────────────────────► Serve
//!   Wait ◄─────┤
//!    │ 10 s    └── the link is up, the primary has named its group port, and that accepts ───► Relay
//!    ▼
//!   Closed ──► Serve or Relay, as soon as one of them is possible
//! ```
//!
//! Invariants
//! 1. A connection lasts only while [`Route::has_leader_of`] holds and the port is not closed.
//! 2. New connections are relayed only to a server that was asked, since the link last came up, whether it is a
//!    primary. A demoted server keeps its replicas for a while, so the link alone would allow chains.
//! 3. A failed question withdraws no earlier answer. A full leader refuses questions, and still serves its clients.

use config::GROUP_PORT_OFFSET;
use node::server::Leadership;

/// How long connections wait for a leader.
pub(super) const WAIT_MS: u64 = 10_000;
/// The pause before a question is repeated.
const RETRY_MS: u64 = 100;

/// A host name or IP address, and a port.
pub type Address = (String, u16);

/// What becomes of new connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Action {
    /// Nothing listens, and no connection is left.
    #[default]
    Closed,
    Wait,
    Serve,
    Relay,
}

/// The server that has the established connections.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Leader {
    #[default]
    Unknown,
    Here,
    /// With its group port.
    At(Address, Ticket),
}

/// What a member needs to identify itself at its leader's group port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ticket {
    pub(super) key: String,
    /// The port on which the leader listens. A container may publish it unchanged although its own port is remapped.
    pub inner_port: u16,
}

/// The decision. The default is that of a server without a group.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Route {
    pub action: Action,
    pub leader: Leader,
}

/// Where this server stands.
#[derive(Clone, Debug)]
pub(super) enum Position {
    /// It has no group, is not listed, or is a replica that shuts down.
    Outside,
    Primary(Leadership),
    Replica {
        primary: Address,
        /// It receives the stream or a full sync.
        is_linked: bool,
    },
}

/// Names one question to the primary, so that a late answer is ignored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Question(u64);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Answer {
    /// The port is `None` if it has its default, which follows from the listed address.
    Primary {
        group_port: Option<u16>,
        ticket: Ticket,
    },
    Replica,
    Failed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    Due { at: u64 },
    Asked(Question),
    Done,
}

/// A replica's primary.
struct Upstream {
    address: Address,
    /// Its group port, while it is known to be a primary.
    group_port: Option<(u16, Ticket)>,
    check: Check,
}

/// See the head of this file.
#[derive(Default)]
pub(super) struct Router {
    upstream: Option<Upstream>,
    /// The group port that this server is able to connect to.
    reached: Option<Address>,
    waiting_since: Option<u64>,
    questions: u64,
}

impl Router {
    /// Returns the route, and a question that is to be sent to the primary.
    pub fn step(&mut self, now: u64, position: Position) -> (Route, Option<Question>) {
        let (action, leader, question) = match position {
            Position::Outside => {
                (self.upstream, self.waiting_since) = (None, None);
                return (Route::default(), None);
            }
            Position::Primary(leadership) => {
                self.upstream = None;
                match leadership {
                    Leadership::Held => (Action::Serve, Leader::Here, None),
                    Leadership::Undecided => (Action::Wait, Leader::Here, None),
                    Leadership::Lost => (Action::Wait, Leader::Unknown, None),
                }
            }
            Position::Replica { primary, is_linked } => self.follow(now, primary, is_linked),
        };
        self.waiting_since = (action == Action::Wait).then(|| self.waiting_since.unwrap_or(now));
        let is_overdue = self.waiting_since.is_some_and(|since| now >= since + WAIT_MS);
        (Route { action: if is_overdue { Action::Closed } else { action }, leader }, question)
    }

    fn follow(&mut self, now: u64, address: Address, is_linked: bool) -> (Action, Leader, Option<Question>) {
        self.upstream.take_if(|upstream| upstream.address != address);
        let upstream = self.upstream.get_or_insert(Upstream { address, group_port: None, check: Check::Due { at: 0 } });
        let mut question = None;
        match upstream.check {
            _ if !is_linked => upstream.check = Check::Due { at: 0 },
            Check::Due { at } if now >= at => {
                self.questions += 1;
                upstream.check = Check::Asked(*question.insert(Question(self.questions)));
            }
            _ => {}
        }
        let Some((port, ticket)) = upstream.group_port.clone() else {
            return (Action::Wait, Leader::Unknown, question);
        };
        let leader = (upstream.address.0.clone(), port);
        let relays = upstream.check == Check::Done && self.reached.as_ref() == Some(&leader);
        (if relays { Action::Relay } else { Action::Wait }, Leader::At(leader, ticket), question)
    }

    pub fn answered(&mut self, now: u64, question: Question, answer: Answer) {
        let Some(upstream) = self.upstream.as_mut().filter(|it| it.check == Check::Asked(question)) else { return };
        let default_port = upstream.address.1.checked_add(GROUP_PORT_OFFSET);
        match answer {
            Answer::Primary { group_port, ticket } => {
                upstream.group_port = group_port.or(default_port).zip(Some(ticket))
            }
            Answer::Replica => upstream.group_port = None,
            Answer::Failed => {}
        }
        upstream.check = if upstream.group_port.is_some() { Check::Done } else { Check::Due { at: now + RETRY_MS } };
    }

    /// The leader has closed a connection, perhaps because it was demoted. New ones wait until it has been asked.
    pub fn doubt(&mut self) {
        if let Some(upstream) = self.upstream.as_mut().filter(|it| it.check == Check::Done) {
            upstream.check = Check::Due { at: 0 };
        }
    }

    pub fn set_reached(&mut self, group_port: Option<Address>) {
        self.reached = group_port;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket() -> Ticket {
        Ticket { key: "k".to_owned(), inner_port: 16379 }
    }

    fn primary(group_port: Option<u16>) -> Answer {
        Answer::Primary { group_port, ticket: ticket() }
    }

    fn replica(host: &str, is_linked: bool) -> Position {
        Position::Replica { primary: (host.to_owned(), 6379), is_linked }
    }

    fn to(action: Action, host: &str, port: u16) -> Route {
        Route { action, leader: Leader::At((host.to_owned(), port), ticket()) }
    }

    fn answer(router: &mut Router, now: u64, host: &str, answer: Answer) -> Route {
        let (route, question) = router.step(now, replica(host, true));
        assert_ne!(route.action, Action::Relay);
        assert_eq!(router.step(now, replica(host, true)).1, None, "one question at a time");
        router.answered(now, question.expect("a question"), answer);
        router.step(now, replica(host, true)).0
    }

    fn relaying() -> Router {
        let mut router = Router::default();
        assert_eq!(answer(&mut router, 0, "a", primary(None)), to(Action::Wait, "a", 16379));
        router.set_reached(Some(("a".to_owned(), 16379)));
        assert_eq!(router.step(0, replica("a", true)), (to(Action::Relay, "a", 16379), None));
        router
    }

    #[test]
    fn the_port_closes_after_ten_seconds_without_a_leader_and_reopens_with_one() {
        let mut router = Router::default();
        let mut action = |now, position| router.step(now, position).0.action;
        assert_eq!(action(0, Position::Outside), Action::Closed);
        assert_eq!(action(50_000, Position::Primary(Leadership::Undecided)), Action::Wait);
        assert_eq!(action(55_000, replica("a", false)), Action::Wait);
        assert_eq!(action(59_999, Position::Primary(Leadership::Lost)), Action::Wait);
        assert_eq!(action(60_000, replica("b", true)), Action::Closed);
        assert_eq!(action(70_000, Position::Primary(Leadership::Undecided)), Action::Closed);
        assert_eq!(action(70_001, Position::Primary(Leadership::Held)), Action::Serve);
        assert_eq!(action(90_000, Position::Primary(Leadership::Lost)), Action::Wait);
        assert_eq!(action(90_001, Position::Outside), Action::Closed);
    }

    #[test]
    fn a_broken_link_keeps_connections_and_another_primary_does_not() {
        let mut router = relaying();
        assert_eq!(router.step(1, replica("a", false)), (to(Action::Wait, "a", 16379), None));
        assert_eq!(answer(&mut router, 2, "a", primary(None)), to(Action::Relay, "a", 16379));
        assert_eq!(router.step(3, replica("b", false)).0, Route { action: Action::Wait, ..Route::default() });
        let route = answer(&mut router, 4, "b", primary(Some(7000)));
        assert_eq!(route, to(Action::Wait, "b", 7000), "only the former leader has been reached");
    }

    #[test]
    fn a_demoted_leader_gets_no_connections_and_a_full_one_keeps_them() {
        let mut router = relaying();
        router.doubt();
        assert_eq!(answer(&mut router, 1, "a", Answer::Failed), to(Action::Relay, "a", 16379));
        router.doubt();
        assert_eq!(answer(&mut router, 2, "a", Answer::Replica).leader, Leader::Unknown);
        assert_eq!(router.step(1 + RETRY_MS, replica("a", true)).1, None);
        assert_eq!(answer(&mut router, 2 + RETRY_MS, "a", Answer::Failed).leader, Leader::Unknown);
    }

    #[test]
    fn an_answer_to_an_outdated_question_is_ignored() {
        for between in [replica("a", false), replica("b", true), Position::Outside] {
            let mut router = Router::default();
            let question = router.step(0, replica("a", true)).1.unwrap();
            router.step(1, between);
            router.step(2, replica("a", true));
            router.answered(3, question, primary(None));
            assert_eq!(router.step(3, replica("a", true)).0.leader, Leader::Unknown);
        }
    }
}
