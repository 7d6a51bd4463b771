//! One Lease for each resource, so that only one operator manages it, whatever release or namespace the operators are in.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::{DeleteParams, PostParams, Preconditions};
use kube::{Api, Resource, ResourceExt};

use crate::problem::Problem;
use crate::resource::Rubellite;

/// A holder that cannot renew stops after four times [`RENEWAL`]. The rest allows for clocks that differ.
const DURATION_SECONDS: i32 = 30;
const RENEWAL: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Holder {
    api: Api<Lease>,
    metadata: ObjectMeta,
    identity: String,
}

impl Holder {
    pub fn new(client: &kube::Client, resource: &Rubellite, identity: &str) -> Holder {
        let metadata = ObjectMeta {
            name: Some(format!("rubellite-{}", resource.uid().unwrap_or_default())),
            owner_references: Some(Vec::from_iter(resource.owner_ref(&()))),
            ..ObjectMeta::default()
        };
        let api = Api::namespaced(client.clone(), &resource.namespace().unwrap_or_default());
        Holder { api, metadata, identity: identity.to_owned() }
    }

    fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    fn holds(&self, lease: &Lease) -> bool {
        lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_ref()) == Some(&self.identity)
    }

    /// Takes or renews the lease. Returns whether this operator has it.
    pub async fn acquire(&self) -> Result<bool, Problem> {
        let (current, now) = (self.api.get_opt(self.name()).await?, Timestamp::now());
        let spec = Some(LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(DURATION_SECONDS),
            renew_time: Some(MicroTime(now)),
            ..LeaseSpec::default()
        });
        let result = match current {
            None => self.api.create(&PostParams::default(), &Lease { metadata: self.metadata.clone(), spec }).await,
            Some(lease) => {
                let renewed = lease.spec.as_ref().and_then(|spec| spec.renew_time.as_ref());
                let age = renewed.map_or(i64::MAX, |time| now.as_second() - time.0.as_second());
                let is_held = self.holds(&lease);
                if age < if is_held { RENEWAL.as_secs() as i64 } else { DURATION_SECONDS.into() } {
                    return Ok(is_held);
                }
                self.api.replace(self.name(), &PostParams::default(), &Lease { spec, ..lease }).await
            }
        };
        match result {
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
            result => Ok(result.map(|_| true)?),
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
