//! The zones of nodes, from their labels.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Node;
use kube::{Api, Client, ResourceExt};

use crate::names::ZONE;
use crate::observed::Observed;

const REFRESH: Duration = Duration::from_secs(60);
const UNUSED: Duration = Duration::from_secs(3600);

/// Each node's zone, and when it was last asked for.
#[derive(Default)]
pub struct Zones(Mutex<BTreeMap<String, (Instant, String)>>);

impl Zones {
    /// Sets the zone of each pod that has no label of its own. It stays unknown where the operator may not read nodes.
    pub async fn locate(&self, client: &Client, observed: &mut Observed) {
        self.lock().retain(|_, (asked, _)| asked.elapsed() < UNUSED);
        let pods = observed.members.iter_mut().map(|member| &mut member.pod);
        for pod in pods.filter(|pod| pod.zone.is_empty() && !pod.node.is_empty()).collect::<Vec<_>>() {
            let known = self.lock().get(&pod.node).cloned();
            let is_fresh = known.as_ref().is_some_and(|(asked, _)| asked.elapsed() < REFRESH);
            pod.zone = known.map(|(_, zone)| zone).unwrap_or_default();
            if !is_fresh {
                if let Ok(node) = Api::<Node>::all(client.clone()).get_metadata(&pod.node).await {
                    pod.zone = node.labels().get(ZONE).cloned().unwrap_or_default();
                }
                self.lock().insert(pod.node.clone(), (Instant::now(), pod.zone.clone()));
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, String)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
