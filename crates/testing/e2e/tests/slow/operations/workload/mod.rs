//! The application: rate-limited clients, each on its own thread, that record the outcome of every request.

mod client;
pub mod jobs;
pub mod ledger;

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use self::client::{Client, Discovery, Endpoint, Failure};
use super::deployment::{Deployment, Kind, Node};
use super::features::Feature;
use super::finding::{Check, Checked, Finding, ensure, eventually};
use jobs::{JOBS, Job, TAGS};
use ledger::{Ledger, Outcome};

/// The pause after a failed request, since the next one needs a new connection.
const BACKOFF: Duration = Duration::from_millis(400);

/// One client's settings and history.
#[derive(Clone)]
pub struct Record {
    pub job: &'static Job,
    pub tag: &'static str,
    /// [`Kind::Server`] or [`Kind::Remote`].
    pub site: Kind,
    pub ledger: Ledger,
    endpoint: Endpoint,
    last_error: String,
    unexpected_error: Option<String>,
}

impl Record {
    pub fn key(&self) -> String {
        format!("{}:{:?}:{}", self.tag, self.site, self.job.name)
    }
}

/// How many requests each client had finished at some moment.
pub struct Position(Vec<usize>);

#[derive(Default)]
pub struct Workload {
    records: Vec<Arc<Mutex<Record>>>,
    /// A thread ends when its sender is dropped.
    running: Vec<Sender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl Workload {
    pub fn start(&mut self, deployment: &Deployment) {
        let remote = deployment.setup.has(Feature::Sites).then_some((Kind::Remote, &TAGS[0]));
        for (site, tag) in TAGS.iter().map(|tag| (Kind::Server, tag)).chain(remote) {
            let is_main = site == Kind::Server && *tag == TAGS[0];
            for job in if is_main { JOBS } else { &JOBS[..1] } {
                let record = Arc::new(Mutex::new(Record {
                    job,
                    tag,
                    site,
                    ledger: Ledger::default(),
                    endpoint: endpoint(deployment, site),
                    last_error: String::new(),
                    unexpected_error: None,
                }));
                let (running, stopped) = channel();
                self.records.push(Arc::clone(&record));
                self.running.push(running);
                self.threads.push(std::thread::spawn(move || send_requests(job, &record, &stopped)));
            }
        }
    }

    pub fn stop(&mut self) {
        self.running.clear();
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());
    }

    fn each(&self) -> impl Iterator<Item = MutexGuard<'_, Record>> {
        self.records.iter().map(|record| record.lock().unwrap())
    }

    /// Gives the clients the current addresses and password, for their next connection.
    pub fn reconfigure(&self, deployment: &Deployment) {
        self.each().for_each(|mut record| record.endpoint = endpoint(deployment, record.site));
    }

    pub fn records(&self) -> Vec<Record> {
        self.each().map(|record| record.clone()).collect()
    }

    pub fn position(&self) -> Position {
        Position(self.each().map(|record| record.ledger.finished()).collect())
    }

    /// Allows the loss of the writes that were sent to a site between `since` and now.
    pub fn excuse(&self, site: Kind, since: &Position) {
        for (mut record, id) in self.each().zip(&since.0).filter(|(record, _)| record.site == site) {
            record.ledger.excuse_from(*id);
        }
    }

    /// Waits until each client of a site has succeeded with a request that it sent after this call.
    pub fn wait_for_progress(&self, site: Kind) -> Checked {
        let since = self.position();
        eventually(|| self.has_progressed(site, &since))
    }

    pub fn has_progressed(&self, site: Kind, since: &Position) -> Checked {
        for (record, id) in self.each().zip(&since.0).filter(|(record, _)| record.site == site) {
            let has_succeeded = record.ledger.has_succeeded_after(*id);
            ensure!(Service, has_succeeded, "{} makes no progress: {}", record.key(), record.last_error);
        }
        Ok(())
    }

    /// Each client's first unexpected error since the last call.
    pub fn take_findings(&self) -> Vec<Finding> {
        let errors = self.each().filter_map(|mut record| Some((record.job.request, record.unexpected_error.take()?)));
        errors.map(|(request, error)| Check::Replies.failed(format!("{request}: {error}"))).collect()
    }
}

fn endpoint(deployment: &Deployment, site: Kind) -> Endpoint {
    let (discovery, kind) = match deployment.seed_kind() {
        _ if site == Kind::Remote => (Discovery::Fixed, Kind::Remote),
        _ if deployment.setup.has(Feature::Proxy) => (Discovery::Fixed, Kind::Proxy),
        Kind::Sentinel => (Discovery::Sentinels, Kind::Sentinel),
        kind => (Discovery::Servers, kind),
    };
    Endpoint { discovery, ports: deployment.all(kind).map(Node::port).collect(), access: deployment.app_access() }
}

fn send_requests(job: &Job, record: &Mutex<Record>, stopped: &Receiver<()>) {
    let request = job.request.replace("$KEY", &record.lock().unwrap().key());
    let scale: u32 =
        std::env::var("RUBELLITE_SCALE").map_or(1, |text| text.parse().expect("RUBELLITE_SCALE is a number"));
    let mut client = Client::new(job.script);
    for id in 0_usize.. {
        let endpoint = record.lock().unwrap().endpoint.clone();
        let result = client.send(&endpoint, &request.replace("$ID", &id.to_string()));
        let pause = if result.is_ok() { Duration::from_millis(job.pause_ms) / scale } else { BACKOFF };
        let mut record = record.lock().unwrap();
        let (outcome, error) = match result {
            Ok(()) => (Outcome::Acknowledged, String::new()),
            Err(Failure::Refused(error)) => (Outcome::Refused, error),
            Err(Failure::Unknown(error)) => (Outcome::Unknown, error),
            Err(Failure::Unexpected(error)) => (Outcome::Unknown, record.unexpected_error.get_or_insert(error).clone()),
        };
        record.ledger.record(outcome);
        record.last_error = error;
        drop(record);
        if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}
