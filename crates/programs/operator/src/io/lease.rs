//! One Lease for each resource, so that only one operator manages it, whatever release or namespace the operators are in.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, PostParams, Preconditions};
use kube::{Api, Resource, ResourceExt};

use crate::problem::Problem;
use crate::resource::Rubellite;

/// A holder that cannot renew stops after four times [`RENEWAL`]. The rest is a margin.
const DURATION_SECONDS: i32 = 30;
const RENEWAL: Duration = Duration::from_secs(5);

const UNUSED: Duration = Duration::from_secs(3600);

/// The `renewTime` of each lease, and when this operator first saw it. Only that counts, because the holder's clock may
/// be wrong.
#[derive(Clone, Default)]
pub struct Renewals(Arc<Mutex<BTreeMap<String, (Timestamp, Instant)>>>);

impl Renewals {
    /// For how long the lease has been seen unchanged; `None` if this renewal is new.
    fn see(&self, lease: &Lease, now: Instant) -> Option<Duration> {
        let Some(renewed) = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref()) else {
            return Some(Duration::MAX);
        };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (_, seen)| now - *seen < UNUSED);
        let age = all.get(&lease.name_any()).filter(|(time, _)| *time == renewed.0).map(|(_, seen)| now - *seen);
        if age.is_none() {
            all.insert(lease.name_any(), (renewed.0, now));
        }
        age
    }
}

#[derive(Clone)]
pub struct Holder {
    api: Api<Lease>,
    metadata: ObjectMeta,
    identity: String,
    renewals: Renewals,
}

impl Holder {
    pub fn new(client: &kube::Client, resource: &Rubellite, identity: &str, renewals: &Renewals) -> Holder {
        let metadata = ObjectMeta {
            name: Some(format!("rubellite-{}", resource.uid().unwrap_or_default())),
            owner_references: Some(Vec::from_iter(resource.owner_ref(&()))),
            ..ObjectMeta::default()
        };
        let api = Api::namespaced(client.clone(), &resource.namespace().unwrap_or_default());
        Holder { api, metadata, identity: identity.to_owned(), renewals: renewals.clone() }
    }

    fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    fn holds(&self, lease: &Lease) -> bool {
        lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_ref()) == Some(&self.identity)
    }

    /// Takes or renews the lease. Returns whether this operator has it.
    pub async fn acquire(&self) -> Result<bool, Problem> {
        let (current, now) = (self.api.get_opt(self.name()).await?, Instant::now());
        let spec = Some(LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(DURATION_SECONDS),
            renew_time: Some(MicroTime(Timestamp::now())),
            ..LeaseSpec::default()
        });
        let result = match current {
            None => self.api.create(&PostParams::default(), &Lease { metadata: self.metadata.clone(), spec }).await,
            Some(lease) => {
                let (age, is_held) = (self.renewals.see(&lease, now), self.holds(&lease));
                let limit = if is_held { RENEWAL } else { Duration::from_secs(DURATION_SECONDS.unsigned_abs().into()) };
                // A renewal of its own that it has not recorded is of unknown age.
                if age.map_or(!is_held, |age| age < limit) {
                    return Ok(is_held);
                }
                self.api.replace(self.name(), &PostParams::default(), &Lease { spec, ..lease }).await
            }
        };
        match result {
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
            result => {
                self.renewals.see(&result?, now);
                Ok(true)
            }
        }
    }

    /// Renews the lease, and returns when that fails.
    pub async fn lost(&self) {
        loop {
            tokio::time::sleep(RENEWAL).await;
            if !matches!(tokio::time::timeout(2 * RENEWAL, self.acquire()).await, Ok(Ok(true))) {
                return;
            }
        }
    }

    /// Lets the next operator begin at once. After a failure the lease expires instead.
    pub async fn release(&self) {
        if let Ok(Some(lease)) = self.api.get_opt(self.name()).await
            && self.holds(&lease)
        {
            let unchanged = Preconditions { uid: lease.uid(), resource_version: lease.resource_version() };
            _ = self.api.delete(self.name(), &DeleteParams::default().preconditions(unchanged)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_ages_by_the_observer_s_clock() {
        let (renewals, start) = (Renewals::default(), Instant::now());
        for (offset, first_seen) in [(600, 0), (-600, 40)] {
            let time = Timestamp::from_second(Timestamp::now().as_second() + offset).unwrap();
            let spec = LeaseSpec { renew_time: Some(MicroTime(time)), ..LeaseSpec::default() };
            let lease = Lease { metadata: ObjectMeta::default(), spec: Some(spec) };
            let ages = [0, 31].map(|later| renewals.see(&lease, start + Duration::from_secs(first_seen + later)));
            assert_eq!(ages, [None, Some(Duration::from_secs(31))]);
        }
    }
}
