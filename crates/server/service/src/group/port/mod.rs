//! The group port, at which every member of a group answers as the primary: this module keeps its [`Route`].
//!
//! The control thread updates the route after each new control value and at each tick. The program has the sockets,
//! and follows the route. `node::server::Leadership` has the rule for the connections that this server serves itself.

pub mod header;
pub mod primary;
mod relays;
mod router;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster_driver::fanout::peers;
use config::{GROUP_PORT_OFFSET, SENTINEL_PORT_OFFSET};
use log_text::Complaint;
use node::control::{Control, Role};
use node::feature::{Event, Feature};
use node::handle::Handle;
use node::run::Executor;
use node::server::{Leadership, Server};
use parking_lot::Mutex;
use platform::sockets::PeerReply;
use replication::LinkStage;

use self::header::Header;
use self::relays::Relays;
pub use self::router::{Action, Address, Leader, Route, Ticket};
use self::router::{Answer, Position, Question, Router, WAIT_MS};

/// How long the primary has to answer a question.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
struct State {
    router: Router,
    route: Route,
    is_unlisted: bool,
    /// Why the last question has failed.
    failure: Option<String>,
    /// The group port at which the last probe has failed.
    unreached: Option<Address>,
}

impl State {
    fn cannot_relay(&self) -> bool {
        let is_unreached =
            matches!(&self.route.leader, Leader::At(leader, _) if self.unreached.as_ref() == Some(leader));
        self.route.action == Action::Closed && is_unreached
    }
}

/// What a server knows about its group port.
#[derive(Default)]
pub(crate) struct GroupPort {
    state: Arc<Mutex<State>>,
    watcher: OnceLock<Box<dyn Fn() + Send + Sync>>,
    relayed: AtomicUsize,
    /// The number of the next header.
    sequence: AtomicU64,
    relays: Mutex<Relays>,
    closed: Complaint,
    refused: Complaint,
}

impl GroupPort {
    fn of(server: &Server) -> &GroupPort {
        server.features.get().expect("it is attached to every server")
    }

    fn notify(&self) {
        if let Some(watcher) = self.watcher.get() {
            watcher();
        }
    }
}

impl Feature for GroupPort {
    fn on_event(&self, _: &Handle<'_>, event: Event<'_>) {
        if matches!(event, Event::Stopping) {
            self.notify();
        }
    }

    fn unready(&self) -> Option<&'static str> {
        self.state.lock().cannot_relay().then_some("this member cannot reach the group port of its primary")
    }
}

/// `watcher` is called, on any thread, when the route has changed and when the server stops.
pub fn watch(server: &Server, watcher: impl Fn() + Send + Sync + 'static) {
    GroupPort::of(server).watcher.get_or_init(|| Box::new(watcher));
}

/// Only a member that is in its group's list has a group port.
pub fn set_listed(server: &Server, is_listed: bool) {
    let was_unlisted = std::mem::replace(&mut GroupPort::of(server).state.lock().is_unlisted, !is_listed);
    if was_unlisted == is_listed {
        route(server);
    }
}

/// The leader has closed or refused a relayed connection. New ones wait until it has confirmed its role and its port.
pub fn doubt_leader(server: &Server) {
    GroupPort::of(server).state.lock().router.doubt();
}

/// Reports the group port that this server is able to connect to.
pub fn set_reached(server: &Server, group_port: Option<Address>) {
    let mut state = GroupPort::of(server).state.lock();
    state.unreached = None;
    state.router.set_reached(group_port);
}

/// Reports a group port that this server has failed to connect to.
pub fn set_unreached(server: &Server, group_port: Address) {
    GroupPort::of(server).state.lock().unreached = Some(group_port);
}

/// Whether the port is closed because the leader's cannot be reached.
pub(crate) fn cannot_relay(server: &Server) -> bool {
    GroupPort::of(server).state.lock().cannot_relay()
}

/// Reports how many connections are relayed, and how many wait for a leader.
pub fn set_counts(server: &Server, relayed: usize, waiting: usize) {
    GroupPort::of(server).relayed.store(relayed, Ordering::Relaxed);
    server.clients.group_port.set_unserved(relayed + waiting);
}

/// `group_relayed_clients`.
pub fn relayed_clients(server: &Server) -> usize {
    GroupPort::of(server).relayed.load(Ordering::Relaxed)
}

/// Whether a new connection can go to the I/O threads at once. Unlike the route, this never lags behind a demotion.
pub fn serves_here(server: &Server) -> bool {
    server.clients.group_port.is_open() && server.leadership(&server.control.load()) == Leadership::Held
}

/// The header for a client that this server relays, or for a heartbeat.
pub fn sign(server: &Server, ticket: &Ticket, client: Option<SocketAddr>) -> Vec<u8> {
    let (control, sequence) = (server.control.load(), GroupPort::of(server).sequence.fetch_add(1, Ordering::Relaxed));
    let group = control.config.group.list.as_ref().map_or("", |list| &list.name);
    Header { group, run_id: &server.life.run_id, sequence, client }.sign(&ticket.key)
}

/// The control thread's part.
pub(crate) fn work(executor: &mut Executor<'_>) {
    if executor.present().config.group.list.is_some() || executor.server.clients.group_port.is_open() {
        route(executor.server);
    }
}

/// Brings the route up to date, and returns it.
pub fn route(server: &Server) -> Route {
    let port = GroupPort::of(server);
    let mut state = port.state.lock();
    let control = server.control.load();
    let position = if state.is_unlisted { Position::Outside } else { position(server, &control) };
    let is_outside = matches!(position, Position::Outside);
    let (route, question) = state.router.step(server.monotonic_ms(), position);
    let before = std::mem::replace(&mut state.route, route.clone());
    let is_open = route.action != Action::Closed;
    server.clients.group_port.set_open(is_open);
    if before.action != Action::Closed && (!is_open || before.leader == Leader::Here && route.leader != Leader::Here) {
        server.close_group_clients();
    }
    if before.action != Action::Closed && !is_open && !is_outside {
        let why = state.failure.as_ref().map_or_default(|why| format!(". Cannot ask the primary: {why}"));
        let text = format!("Group: closing the group port, after {} seconds without a primary{why}", WAIT_MS / 1000);
        server.complain(&port.closed, &text);
    }
    drop(state);
    if route != before {
        if route.action == Action::Serve {
            // Commands may have waited for the shared users, which is no change of the authority.
            server.recheck();
        }
        if is_open {
            server.relieve(&port.closed, "Group: reopening the group port");
        }
        port.notify();
    }
    if let Some(question) = question {
        ask(server, &control, question);
    }
    route
}

fn position(server: &Server, control: &Control) -> Position {
    match &control.role {
        _ if control.config.group.list.is_none() => Position::Outside,
        Role::Primary => Position::Primary(server.leadership(control)),
        // The clients of a former leader would be disconnected a second time.
        Role::Replica { .. } if server.life.shutdown.is_under_way() => Position::Outside,
        Role::Replica { host, port, online } => {
            // Relaying needs none of this server's data.
            let is_syncing = || server.replication.with(|state| state.link().stage) == LinkStage::Sync;
            Position::Replica { primary: (host.clone(), *port), is_linked: *online || is_syncing() }
        }
    }
}

fn ask(server: &Server, control: &Control, question: Question) {
    let Some(peer) = crate::shared::upstream(control) else { return };
    let (state, host, asked_at) = (GroupPort::of(server).state.clone(), server.host.clone(), server.monotonic_ms());
    let done = move |reply| {
        let (answer, mut state) = (read_answer(reply), state.lock());
        state.router.answered(asked_at, question, answer.clone().unwrap_or(Answer::Failed));
        state.failure = answer.err();
        host.wake_control();
    };
    let address = control.config.member_address().map_or_default(ToString::to_string);
    let words = ["REPLCONF", "RELAY", &server.life.run_id, "MEMBER", &address];
    server.host.ask(peers::request_to(peer, &words, TIMEOUT), Box::new(done));
}

fn read_answer(reply: PeerReply) -> Result<Answer, String> {
    let reply = reply.map_err(|error| error.to_string())?;
    let resp::Value::Bulk(info) = &reply else {
        return Err(String::from_utf8_lossy(reply.as_error().unwrap_or(b"its reply is malformed")).into_owned());
    };
    let info = String::from_utf8_lossy(info);
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let [port, sentinel] = ["group_port", "group_sentinel_port"].map(|name| field(name)?.parse::<u16>().ok());
    if field("role") != Some("master") {
        return Ok(Answer::Replica);
    }
    let (key, inner_port) = field("key").zip(port).ok_or("its reply is malformed")?;
    let default_port = sentinel.and_then(|port| port.checked_sub(SENTINEL_PORT_OFFSET - GROUP_PORT_OFFSET));
    let ticket = Ticket { key: key.to_owned(), inner_port };
    Ok(Answer::Primary { group_port: port.filter(|_| port != default_port), ticket })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(inner_port: u16) -> Ticket {
        Ticket { key: "k".to_owned(), inner_port }
    }

    #[test]
    fn only_a_port_that_is_closed_for_the_present_leader_is_a_fault() {
        let at = |host: &str| (host.to_owned(), 16379);
        let cannot_relay = |action, leader: &str| {
            let route = Route { action, leader: Leader::At(at(leader), ticket(16379)) };
            State { route, unreached: Some(at("a")), ..State::default() }.cannot_relay()
        };
        assert!(cannot_relay(Action::Closed, "a"));
        assert!(!cannot_relay(Action::Wait, "a"));
        assert!(!cannot_relay(Action::Closed, "b"));
    }

    #[test]
    fn the_role_and_the_group_port_are_read_from_the_reply() {
        let read = |info: &str| read_answer(Ok(resp::Value::Bulk(info.as_bytes().to_vec())));
        let primary = |group_port, inner_port| Ok(Answer::Primary { group_port, ticket: ticket(inner_port) });
        let reply = |port: u16| format!("role:master\r\ngroup_port:{port}\r\ngroup_sentinel_port:26379\r\nkey:k\r\n");
        assert_eq!(read(&reply(16379)), primary(None, 16379));
        assert_eq!(read(&reply(7000)), primary(Some(7000), 7000));
        assert!(read("role:master\r\ngroup_port:7000\r\n").is_err());
        assert_eq!(read("role:slave\r\ngroup_port:7000\r\n"), Ok(Answer::Replica));
        assert_eq!(read_answer(Ok(resp::Value::Error(b"denied".to_vec()))), Err("denied".to_owned()));
    }
}
