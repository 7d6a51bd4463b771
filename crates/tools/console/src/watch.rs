//! The probes: a thread for each server, which asks it once a second.
//!
//! ```text
//!   every second         INFO, CLUSTER NODES or SENTINEL MASTERS                      roles, links, slots, figures
//!   every five seconds   INFO COMMANDSTATS, LATENCY HISTOGRAM, SLOWLOG, CLIENT LIST   what takes the time, and who
//! ```
//!
//! While one of the servers is silent, the questions of a second are asked four times as often, so that what becomes of it is known to
//! the quarter of one. Between its questions a probe listens, so that it knows at once when a server closes the connection. A server that
//! hangs holds up its own probe and no other.
//!
//! Polling backs off: servers report how long each command took, and a probe waits at least [`REST`] times as long. Ten consoles use
//! at most one percent of one server thread, however many clients there are to list.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use client::{Address, Error, Value};
use discovery::Fields;
use inspect::doctor::{self, Glance, Verdict};
use inspect::facts;

use crate::board::{Board, Reading, Subject};
use crate::link::{self, Access, Link, PATIENCE, Trouble, away};
use crate::node::Node;

/// How many times longer than an answer takes the server it is left alone.
const REST: f64 = 3000.0;

const SECOND: Duration = Duration::from_secs(1);

/// How often is asked while something goes on.
const CLOSELY: Duration = Duration::from_millis(250);

/// How often is asked what takes more time to answer.
const DETAILS: Duration = Duration::from_secs(5);

/// After what time is tried again what was forbidden: each refusal stands in the server's ACL LOG.
const AGAIN: Duration = Duration::from_secs(300);

/// Groups of one Sentinel whose replicas are looked for.
const GROUPS: usize = 100;

const DETAIL_QUESTIONS: [(Subject, &[&str], &str); 4] = [
    (Subject::Commands, &["INFO", "commandstats"], "info"),
    (Subject::Histograms, &["LATENCY", "HISTOGRAM"], "latency|histogram"),
    (Subject::Slow, &["SLOWLOG", "GET", "50"], "slowlog|get"),
    (Subject::Clients, &["CLIENT", "LIST"], "client|list"),
];

/// Servers under observation.
pub struct Watch {
    pub access: Access,
    board: Mutex<Board>,
    verdict: Mutex<Option<Arc<Verdict>>>,
    /// When somebody has looked last, and after how many milliseconds without a look all ends.
    looked: AtomicU64,
    patience: u64,
}

impl Watch {
    /// Begins with the server that was named, and finds the others by it.
    pub fn begin(access: Access, patience: u64) -> Arc<Watch> {
        let first = access.first();
        let watch = Arc::new(Watch {
            access,
            board: Mutex::default(),
            verdict: Mutex::default(),
            looked: AtomicU64::new(now()),
            patience,
        });
        watch.board().follow(now(), &first);
        watch.clone().probe(first);
        let checker = watch.clone();
        // Without this thread the page shows no verdict.
        drop(thread::Builder::new().name("console-checks".to_owned()).spawn(move || checker.check()));
        watch
    }

    /// `None` until the checks have run once.
    pub fn verdict(&self) -> Option<Arc<Verdict>> {
        self.verdict.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Runs the checks of `doctor` until the watch is over.
    fn check(&self) {
        let glance = |node: &Node| Glance::new(&node.address, node.is_up().then_some(&node.info));
        doctor::repeat(
            &inspect::access::Access::new(self.access.server().clone(), PATIENCE),
            || (!self.is_over()).then(|| self.board().nodes.values().map(glance).collect()),
            |verdict| *self.verdict.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(verdict)),
        );
    }

    pub fn look(&self) {
        self.looked.store(now(), Ordering::Relaxed);
    }

    /// Nobody wants to know more.
    pub fn end(&self) {
        self.looked.store(0, Ordering::Relaxed);
    }

    pub fn is_over(&self) -> bool {
        now().saturating_sub(self.looked.load(Ordering::Relaxed)) > self.patience
    }

    pub fn board(&self) -> MutexGuard<'_, Board> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn probe(self: Arc<Self>, address: Address) {
        let watch = self.clone();
        let follow = move || {
            let place = address.to_string();
            let mut probe = Probe {
                address,
                client: None,
                costs: Costs::default(),
                details_at: Instant::now(),
                has_asked_patience: false,
                refused: Vec::new(),
            };
            loop {
                let began = Instant::now();
                // The next INFO counts these commands, but not those that follow it in its own round.
                let sent = watch.access.tally(&probe.address).take();
                let said = probe.ask(&watch.access);
                let (news, is_uneasy) = {
                    let mut board = watch.board();
                    if let Some(node) = board.nodes.get_mut(&place) {
                        node.note_sent(sent);
                    }
                    (board.take(now(), &place, said), board.is_uneasy(now()))
                };
                for other in news.found {
                    watch.clone().probe(other);
                }
                if news.is_over || watch.is_over() {
                    return;
                }
                probe.rest(probe.costs.often(is_uneasy).saturating_sub(began.elapsed()).max(SECOND / 10));
            }
        };
        // Without a thread the server stays as it is known: not yet asked.
        drop(thread::Builder::new().name("console-probe".to_owned()).stack_size(512 * 1024).spawn(follow));
    }
}

/// Milliseconds since 1970.
pub fn now() -> u64 {
    runtime::clock::unix_ms() as u64
}

struct Probe {
    address: Address,
    client: Option<Link>,
    costs: Costs,
    /// When the details are next asked for.
    details_at: Instant,
    has_asked_patience: bool,
    /// What this user may not ask, and when that was tried.
    refused: Vec<(Subject, Instant)>,
}

/// Seconds that the questions take the server.
#[derive(Default)]
struct Costs {
    often: f64,
    details: f64,
}

impl Costs {
    /// From what the server says of its commands.
    fn read(stats: &str) -> Costs {
        let stats = facts::commands(&Fields::of_lines(stats));
        let of = |name: &str| stats.get(name).map_or(0.0, |own| own.micros as f64 / own.calls.max(1) as f64 / 1e6);
        Costs {
            often: of("info") + of("cluster|nodes") + of("sentinel|masters"),
            details: DETAIL_QUESTIONS.iter().map(|(_, _, name)| of(name)).sum(),
        }
    }

    /// A server that is slow is looked at all the same, since that is when it matters.
    fn often(&self, is_uneasy: bool) -> Duration {
        let least = if is_uneasy { CLOSELY } else { SECOND };
        least.max(Duration::from_secs_f64((self.often * REST).min(5.0)))
    }

    fn details(&self) -> Duration {
        // These answers are long, and it takes time to send them, too.
        DETAILS.max(Duration::from_secs_f64((self.details * 2.0 * REST).min(600.0)))
    }
}

impl Probe {
    /// Leaves the server alone for a while, or until it closes the connection: then its end is known when it happens.
    fn rest(&mut self, time: Duration) {
        let Some(Link { client, .. }) = &mut self.client else { return thread::sleep(time) };
        let has_set = client.stream().set_timeouts(Some(time), Some(PATIENCE)).is_ok();
        let is_silent = has_set && matches!(client.fill(), Err(Error::TimedOut));
        if !is_silent || client.stream().set_timeouts(Some(PATIENCE), Some(PATIENCE)).is_err() {
            self.client = None;
            // Whoever takes us in only to send us away is not asked all the time.
            thread::sleep(SECOND / 20);
        }
    }

    fn ask(&mut self, access: &Access) -> Result<Reading, Trouble> {
        if let Some(mut client) = self.client.take() {
            match self.questions(&mut client) {
                // Servers close connections when they change their role, and are well all the same.
                Err(Trouble::Closed) => (),
                Err(why) => return Err(why),
                Ok(reading) => {
                    self.client = Some(client);
                    return Ok(reading);
                }
            }
        }
        let mut client = access.connect(&self.address)?;
        let reading = self.questions(&mut client)?;
        self.client = Some(client);
        Ok(reading)
    }

    fn questions(&mut self, client: &mut Link) -> Result<Reading, Trouble> {
        let info = client.call(&["INFO"]).map_err(away)?;
        if let Some(text) = info.as_error() {
            let text = String::from_utf8_lossy(text);
            return Err(Trouble::Refused(match text.split(' ').next().unwrap_or_default() {
                "NOPERM" => "the ACL user lacks permission for INFO, which the console requires".to_owned(),
                _ => format!("INFO failed: {text}"),
            }));
        }
        let info = Fields::of_info(&info);
        let mut asked: Vec<(Subject, Vec<&str>)> = Vec::new();
        let is_sentinel = info.is_sentinel();
        self.refused.retain(|(_, at)| at.elapsed() < AGAIN);
        let may_ask = |subject| self.refused.iter().all(|(refused, _)| *refused != subject);
        if is_sentinel {
            asked.push((Subject::Masters, vec!["SENTINEL", "MASTERS"]));
        } else if info.is_cluster() && may_ask(Subject::Nodes) {
            asked.push((Subject::Nodes, vec!["CLUSTER", "NODES"]));
            // It hardly ever changes.
            if !std::mem::replace(&mut self.has_asked_patience, true) {
                asked.push((Subject::Patience, vec!["CONFIG", "GET", "cluster-node-timeout"]));
            }
        }
        let has_details = !is_sentinel && !info.is_proxy() && Instant::now() >= self.details_at;
        if has_details {
            let questions = DETAIL_QUESTIONS.iter().filter(|(subject, ..)| may_ask(*subject));
            asked.extend(questions.map(|(subject, words, _)| (*subject, words.to_vec())));
        }
        let (subjects, words): (Vec<Subject>, Vec<Vec<&str>>) = asked.into_iter().unzip();
        let replies = client.pipeline(&words).map_err(away)?;
        let mut reading = Reading { info, answers: subjects.into_iter().zip(replies).collect(), groups: Vec::new() };
        let forbidden = reading.answers.iter().filter(|(_, answer)| link::is_forbidden(answer));
        self.refused.extend(forbidden.map(|(subject, _)| (*subject, Instant::now())));
        if has_details {
            let stats = reading.answers.iter().find(|(subject, _)| *subject == Subject::Commands);
            if let Some(text) = stats.and_then(|(_, reply)| reply.as_bytes()) {
                self.costs = Costs::read(&String::from_utf8_lossy(text));
            }
            self.details_at = Instant::now() + self.costs.details();
        }
        if is_sentinel {
            around(client, &mut reading)?;
        }
        Ok(reading)
    }
}

/// Asks a Sentinel for the replicas and the other Sentinels of each group.
fn around(client: &mut Link, reading: &mut Reading) -> Result<(), Trouble> {
    let groups = reading.answers.first().and_then(|(_, masters)| masters.as_array()).unwrap_or_default();
    let groups = groups.iter().filter_map(|group| Some(Fields::of_reply(group).get("name")?.to_owned()));
    for group in groups.take(GROUPS).collect::<Vec<String>>() {
        for verb in ["REPLICAS", "SENTINELS"] {
            let mut reply = client.call(&["SENTINEL", verb, &group]).map_err(away)?;
            // Sentinels before Redis 5 know only the old word.
            if reply.as_error().is_some() && verb == "REPLICAS" {
                reply = client.call(&["SENTINEL", "SLAVES", &group]).map_err(away)?;
            }
            reading.answers.push((Subject::Around, Value::Array(reply.as_array().unwrap_or_default().to_vec())));
            reading.groups.push(group.clone());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_much_to_tell_is_asked_less_often() {
        let cheap = Costs::read("cmdstat_info:calls=10,usec=500\ncmdstat_client|list:calls=1,usec=100");
        assert_eq!((cheap.often(false), cheap.often(true), cheap.details()), (SECOND, CLOSELY, DETAILS));
        let dear = Costs::read("cmdstat_info:calls=10,usec=10000\ncmdstat_client|list:calls=1,usec=10000");
        assert_eq!((dear.often(true), dear.details()), (3 * SECOND, 66 * SECOND));
    }
}
