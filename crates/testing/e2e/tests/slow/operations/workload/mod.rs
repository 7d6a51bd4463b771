//! The application: the rate-limited clients of both sites.

pub mod jobs;

use std::time::Duration;

use e2e::load::{Discovery, Endpoint, Failure, Job, Load, Outcome, Record};

use super::deployment::{Deployment, Kind, Node};
use super::features::{Feature, Topology};
use super::finding::{Check, Checked, Finding, ensure, eventually};
use jobs::{JOBS, TAGS};

/// The pause after a failed request, since the next one needs a new connection.
const BACKOFF: Duration = Duration::from_millis(400);

const TIMEOUT: Duration = Duration::from_secs(5);

/// How the keys of a site's clients begin. The site is [`Kind::Server`] or [`Kind::Remote`].
pub fn prefix(tag: &str, site: Kind) -> String {
    format!("{tag}:{site:?}:")
}

fn site(record: &Record) -> Kind {
    if record.job.keys[0].starts_with(&prefix(&TAGS[0], Kind::Remote)) { Kind::Remote } else { Kind::Server }
}

/// How many requests each client had finished at some moment.
pub struct Position(Vec<usize>);

#[derive(Default)]
pub struct Workload(pub Load);

impl Workload {
    pub fn start(&mut self, deployment: &Deployment) {
        let scale: u32 =
            std::env::var("RUBELLITE_SCALE").map_or(1, |text| text.parse().expect("RUBELLITE_SCALE is a number"));
        let remote = deployment.setup.has(Feature::Sites).then_some((Kind::Remote, &TAGS[0]));
        // Otherwise a primary that was replaced may answer reads.
        let checks_reads =
            deployment.setup.has(Feature::Durability) || deployment.setup.topology == Topology::Standalone;
        for (site, tag) in TAGS.iter().map(|tag| (Kind::Server, tag)).chain(remote) {
            let is_main = site == Kind::Server && *tag == TAGS[0];
            for row in if is_main { JOBS } else { &JOBS[..1] } {
                let job = Job::new(vec![prefix(tag, site) + row.name], row.trace, row.request);
                let pause = Duration::from_millis(row.pause_ms) / scale;
                let job = Job { script: row.script, pause, backoff: BACKOFF, checks_reads, ..job };
                self.0.add(endpoint(deployment, site), job);
            }
        }
    }

    /// Gives the clients the current addresses and password, for their next connection.
    pub fn reconfigure(&self, deployment: &Deployment) {
        self.0.records().for_each(|mut record| record.endpoint = endpoint(deployment, site(&record)));
    }

    pub fn records(&self) -> Vec<Record> {
        self.0.records().map(|record| record.clone()).collect()
    }

    pub fn position(&self) -> Position {
        Position(self.0.records().map(|record| record.ledger.finished()).collect())
    }

    /// Allows the loss of the writes that were sent to a site between `since` and now.
    pub fn excuse(&self, at: Kind, since: &Position) {
        for (mut record, id) in self.0.records().zip(&since.0).filter(|(record, _)| site(record) == at) {
            record.ledger.excuse_from(*id);
        }
    }

    /// Waits until each client of a site has succeeded with a request that it sent after this call.
    pub fn wait_for_progress(&self, at: Kind) -> Checked {
        let since = self.position();
        eventually(|| self.has_progressed(at, &since))
    }

    pub fn has_progressed(&self, at: Kind, since: &Position) -> Checked {
        for (record, id) in self.0.records().zip(&since.0).filter(|(record, _)| site(record) == at) {
            let has_succeeded = record.ledger.count(id + 1, Outcome::Acknowledged) > 0;
            ensure!(Service, has_succeeded, "{} makes no progress: {:?}", record.job.keys[0], record.failures.last());
        }
        Ok(())
    }

    /// Each client's first unexpected error since the last call.
    pub fn take_findings(&self) -> Vec<Finding> {
        let findings = self.0.records().filter_map(|mut record| {
            let error = record.failures.drain(..).find(|failure| matches!(failure, Failure::Unexpected(_)))?;
            Some(Check::Replies.failed(format!("{}: {error:?}", record.job.request)))
        });
        findings.collect()
    }
}

fn endpoint(deployment: &Deployment, site: Kind) -> Endpoint {
    let (discovery, kind) = match deployment.seed_kind() {
        _ if site == Kind::Remote => (Discovery::Fixed, Kind::Remote),
        _ if deployment.setup.has(Feature::Proxy) => (Discovery::Fixed, Kind::Proxy),
        Kind::Sentinel => (Discovery::Sentinels, Kind::Sentinel),
        kind => (Discovery::Servers, kind),
    };
    let port = if deployment.is_group() && kind == Kind::Server { Node::group_port } else { Node::port };
    let ports = deployment.all(kind).map(port);
    Endpoint { access: deployment.app_access(), timeout: TIMEOUT, ..Endpoint::ports(discovery, ports) }
}
