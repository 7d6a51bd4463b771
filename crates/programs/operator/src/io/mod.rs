//! The controller loop, and all of the operator's I/O.

mod api;
mod certificates;
mod dns;
mod lease;
mod metrics;
mod migration;
mod nodes;
mod reconcile;
mod servers;

use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::core::{NamespaceResourceScope, PartialObjectMeta};
use kube::runtime::controller::{self, Action};
use kube::runtime::events::Recorder;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, Resource, ResourceExt};

use self::reconcile::{Context, IDLE, log};
use crate::desired::Options;
use crate::names;
use crate::resource::Rubellite;

const CONCURRENT_PASSES: u16 = 8;
/// A pass that takes longer is abandoned, because its observations are stale.
const PASS_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs until SIGTERM.
pub fn run(options: Options) -> Result<(), Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(64).build()?;
    runtime.block_on(async {
        let client = Client::try_default().await?;
        log(&format!("managing {}", options.namespace.as_deref().unwrap_or("all namespaces")));
        let owner = |pod: PartialObjectMeta<Pod>| {
            Some(ObjectRef::new(pod.labels().get(names::INSTANCE)?).within(&pod.namespace()?))
        };
        let controller = Controller::new(scoped(&client, &options), watcher::Config::default())
            .watches(scoped(&client, &options), watcher::Config::default().labels(names::INSTANCE), owner)
            .with_config(controller::Config::default().concurrency(CONCURRENT_PASSES))
            .shutdown_on_signal();
        let recorder = Recorder::new(client.clone(), api::MANAGER.into());
        let identity = format!(
            "{}-{:x}",
            std::env::var("HOSTNAME").unwrap_or_default(),
            getrandom::u32().map_err(|error| error.to_string())?
        );
        let (pool, recent, managed, passes, failures) =
            (servers::Pool::default(), Mutex::default(), Mutex::default(), 0.into(), 0.into());
        let context = Arc::new(Context {
            client,
            options,
            recorder,
            pool,
            zones: nodes::Zones::default(),
            dns: dns::Dns::default(),
            renewals: lease::Renewals::default(),
            recent,
            identity,
            managed,
            passes,
            failures,
        });
        if let Some(port) = context.options.metrics_port {
            tokio::spawn(metrics::serve(
                metrics::listen(port).await?,
                context.clone(),
                scoped(&context.client, &context.options),
            ));
        }
        let results = controller.run(pass, |_, never, _| match *never {}, context.clone());
        let report = |result| {
            match result {
                Err(controller::Error::QueueError(error)) => log(&format!("a watch failed: {error}")),
                Err(controller::Error::ObjectNotFound(gone)) => {
                    context.managed().remove(&format!("{}/{}", gone.namespace.unwrap_or_default(), gone.name));
                }
                _ => {}
            }
            std::future::ready(())
        };
        results.for_each(report).await;
        let managed = std::mem::take(&mut *context.managed());
        join_all(managed.values().map(|it| it.lease.release())).await;
        Ok(())
    })
}

fn scoped<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(client: &Client, options: &Options) -> Api<K> {
    options.namespace.as_ref().map_or_else(|| Api::all(client.clone()), |name| Api::namespaced(client.clone(), name))
}

async fn pass(resource: Arc<Rubellite>, context: Arc<Context>) -> Result<Action, Infallible> {
    let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
    let result = tokio::time::timeout(PASS_TIMEOUT, reconcile::run(&context, namespace.clone(), name.clone())).await;
    // Pods change in bursts, and each change asks for another pass.
    tokio::time::sleep(Duration::from_millis(500)).await;
    context.passes.fetch_add(1, Relaxed);
    match result {
        Ok(Ok(delay)) => return Ok(Action::requeue(delay)),
        Ok(Err(problem)) => log(&format!("{namespace}/{name}: {}", problem.message)),
        Err(_) => log(&format!("{namespace}/{name}: the pass timed out")),
    }
    context.failures.fetch_add(1, Relaxed);
    Ok(Action::requeue(IDLE))
}
