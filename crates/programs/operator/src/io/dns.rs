//! Looks up [domains](crate::domain) in the background, so that a resolver that hangs delays no repair.

use std::collections::{BTreeMap, BTreeSet};
use std::net::ToSocketAddrs;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::domain::{Lookup, probe};

const REFRESH: Duration = Duration::from_secs(10);
const UNUSED: Duration = Duration::from_secs(3600);
/// How long a pass waits for a lookup that it has begun, before it uses the previous result.
const WAIT: Duration = Duration::from_secs(1);

/// Each domain's latest result, with its time. That is `None` during a lookup.
type Results = BTreeMap<String, (Lookup, Option<Instant>)>;

#[derive(Clone, Default)]
pub struct Dns(Arc<Mutex<Results>>);

impl Dns {
    pub async fn look_up(&self, domains: BTreeSet<String>) -> BTreeMap<String, Lookup> {
        self.lock().retain(|_, (_, time)| time.is_none_or(|time| time.elapsed() < UNUSED));
        let mut lookups = BTreeMap::new();
        for domain in domains {
            if self.begins(&domain) {
                let (dns, domain) = (self.clone(), domain.clone());
                let lookup = tokio::task::spawn_blocking(move || {
                    let result = match (probe(&domain), 0).to_socket_addrs() {
                        Ok(_) => Lookup::Found,
                        Err(error) if client::is_unknown_host(&error) => Lookup::Absent,
                        Err(error) => Lookup::Failed(error.to_string()),
                    };
                    dns.lock().insert(domain, (result, Some(Instant::now())));
                });
                _ = tokio::time::timeout(WAIT, lookup).await;
            }
            let result = self.lock().get(&domain).map_or(Lookup::Pending, |(result, _)| result.clone());
            lookups.insert(domain, result);
        }
        lookups
    }

    /// Whether a lookup is due. It then counts as running.
    fn begins(&self, domain: &str) -> bool {
        let mut results = self.lock();
        let is_new = !results.contains_key(domain);
        let (_, time) = results.entry(domain.to_owned()).or_insert((Lookup::Pending, None));
        is_new || time.take_if(|time| time.elapsed() >= REFRESH).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Results> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
