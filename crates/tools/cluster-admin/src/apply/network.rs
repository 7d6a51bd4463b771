//! The caller's connections, and sending a step over them.

use std::collections::BTreeMap;

use resp::Value;

use crate::execute::{NodeError, Refusal};
use crate::planner::{Command, Step};

#[expect(async_fn_in_trait, reason = "a pass runs on one thread")]
pub trait Network {
    /// Sends a pipeline to each `host:port`, in parallel if possible. An error reply is a value; [`Refusal::Error`] is a refused login.
    async fn exchange(&mut self, requests: &[(String, Vec<Command>)]) -> Vec<Result<Vec<Value>, Refusal>>;

    /// The IP address of a host, for `CLUSTER MEET`.
    fn resolve(&self, host: &str) -> Option<String> {
        Some(host.to_owned())
    }
}

/// Sends all commands, and returns the first error. The next pass shows what has taken effect.
pub async fn send(network: &mut impl Network, step: &Step) -> Result<(), NodeError> {
    let mut pipelines: BTreeMap<String, Vec<Command>> = BTreeMap::new();
    for (name, command) in &step.commands {
        pipelines.entry(name.clone()).or_default().push(command.clone());
    }
    let requests = Vec::from_iter(pipelines);
    let results = network.exchange(&requests).await;
    requests.into_iter().zip(results).try_for_each(|((address, _), result)| {
        let refusal = result.map_or_else(Some, |replies| replies.iter().find_map(Refusal::of));
        refusal.map_or(Ok(()), |refusal| Err(NodeError { address, refusal }))
    })
}
