//! The catalog of a cluster, as a subject of [`cluster_driver::agreement`].

use std::sync::Arc;
use std::time::Duration;

use cluster_driver::agreement::{self, Owner, Subject, Words};
use cluster_driver::fanout::peers::{self, has_slots};
use keyspace::DbIndex;
use node::run::task::{Lock, Task};
use resp::Error;
use search::engine::Definition;

use super::caller::{Answered, Caller, search};
use crate::catalog::{Catalog, Stamp, sync_command};
use crate::error;
use crate::state::Installed;

/// A larger catalog is decoded on another thread.
const INLINE_BYTES: usize = 32 * 1024;

/// An index, and the catalog in which it was found.
#[derive(Clone)]
pub struct Target {
    pub definition: Arc<Definition>,
    pub stamp: Stamp,
}

/// Runs `work` on the index that an argument names, and again if it meets other definitions.
pub async fn on_index<R, F>(caller: &Caller, at: usize, work: impl Fn(Target) -> F) -> Result<R, Error>
where
    F: Future<Output = Result<R, Error>>,
{
    let (mut known, mut deadline) = (caller.installed.clone(), None);
    if known.catalog.resolve(caller.arg(at)).is_err() {
        known = newest(caller).await?;
    }
    loop {
        let definition = known.catalog.resolve(caller.arg(at))?.clone();
        caller.check_access(&definition, false)?;
        match work(Target { definition, stamp: known.stamp.clone() }).await {
            Err(error) if error.text() == error::STALE.text() => {}
            result => return result,
        }
        caller.pause(&mut deadline).await?;
        known = newest(caller).await?;
    }
}

impl Subject for Caller {
    type Value = Installed;

    fn task(&self) -> &Task {
        &self.task
    }

    fn timeout(&self) -> Duration {
        peers::timeout(&self.control.config)
    }

    fn stamp(value: &Installed) -> Stamp {
        value.stamp.clone()
    }

    async fn own(&self) -> Result<Arc<Installed>, Error> {
        Ok(self.current().await)
    }

    fn question(known: Option<&Installed>) -> Words {
        [b"FT._CATALOG".to_vec()].into_iter().chain(known.map(Self::stamp)).collect()
    }

    async fn decode(&self, reply: Vec<u8>) -> Result<Installed, Error> {
        decode(self, reply).await.map(Installed::bare)
    }

    fn offer(value: &Installed, base: Option<&Stamp>) -> Words {
        sync_command(value.catalog.encode(), base)
    }

    async fn accept(&self, value: Arc<Installed>, base: Option<Stamp>) -> Result<Stamp, Error> {
        Ok(accept(self, value.catalog.clone(), base).await)
    }
}

async fn owners(caller: &Caller) -> Result<Vec<Owner>, Error> {
    let (control, view) = peers::current(&caller.task).await?;
    Ok(agreement::owners(&control.config, &view))
}

/// The newest catalog of any shard. Other primaries that have an older one are sent it.
pub async fn newest(caller: &Caller) -> Result<Arc<Installed>, Error> {
    if !caller.is_cluster_wide() {
        return Ok(caller.current().await);
    }
    let owners = owners(caller).await?;
    let (newest, others) = agreement::newest(caller, &owners).await?;
    for at in others {
        // This node asks itself too, because a write has to pass admission.
        drop(agreement::ask(caller, &owners[at].peer, &Caller::offer(&newest, None)));
    }
    Ok(newest)
}

/// The same, for a change. It fails unless every shard accepts writes.
pub async fn newest_writable(caller: &Caller) -> Result<Arc<Installed>, Error> {
    let newest = newest(caller).await?;
    if caller.is_cluster_wide() {
        let owners = owners(caller).await?;
        agreement::offer(caller, &owners, &newest, None).await.into_iter().try_for_each(|it| it.map(drop))?;
    }
    Ok(newest)
}

/// Makes `catalog` the successor of `base` on all shards. False if another change has come first.
pub async fn publish(caller: &Caller, mut catalog: Catalog, base: &Installed) -> Result<bool, Error> {
    let owners = owners(caller).await?;
    let now = caller.task.locked(Lock::Nothing, |call| call.server.engine.now()).await;
    // The time lets a change outrank one that a failover has lost.
    catalog.epoch = catalog.epoch.saturating_add(2).max(now.0 as u64);
    // Another owner may fail: the changed index answers no query until that node has caught up.
    Ok(agreement::publish(caller, &owners, &Arc::new(Installed::bare(catalog)), &base.stamp).await?.is_some())
}

async fn decode(caller: &Caller, bytes: Vec<u8>) -> Result<Catalog, Error> {
    caller.task.compute(bytes.len() > INLINE_BYTES, move || Catalog::decode(&bytes)).await
}

async fn accept(caller: &Caller, catalog: Catalog, base: Option<Stamp>) -> Stamp {
    let (stamp, obeys) = (catalog.stamp(), caller.obeys);
    if caller.installed.stamp == stamp {
        return stamp;
    }
    let encoded = catalog.encode();
    let step = caller.task.locked(Lock::Global, move |call| {
        let (own, control) = (search(call).installed().stamp.clone(), call.control());
        let is_newer = agreement::is_newer(&stamp, &own, base.as_ref());
        if !obeys && !is_newer && control.cluster.as_deref().is_some_and(has_slots) {
            if stamp < own {
                search(call).announcer.repeat();
            }
            return own;
        }
        call.propagate(DbIndex(0), &[b"FT._SYNC", &encoded]);
        search(call).install(&mut call.lease().space(DbIndex(0)), catalog, true);
        stamp
    });
    step.await
}

fn check_peer(caller: &Caller) -> Result<(), Error> {
    match caller.control.cluster {
        None if !caller.obeys => Err(resp::error::cluster::DISABLED),
        _ if !caller.may_access(b"", false) => Err(error::NO_PERMISSION),
        _ => Ok(()),
    }
}

/// `FT._SYNC catalog [base]`.
pub async fn serve_sync(caller: Arc<Caller>) -> Answered {
    check_peer(&caller)?;
    let base = caller.args_from(2).first().map(|base| base.to_vec());
    let stamp = accept(&caller, decode(&caller, caller.arg(1).to_vec()).await?, base).await;
    caller.reply(|reply| reply.bulk(&stamp))
}

/// `FT._CATALOG [stamp]`. The reply is empty if the catalog has that stamp.
pub async fn serve_catalog(caller: Arc<Caller>) -> Answered {
    check_peer(&caller)?;
    let is_known = caller.args_from(1) == [&caller.installed.stamp[..]];
    caller.reply(|reply| reply.bulk(&if is_known { Vec::new() } else { caller.installed.catalog.encode() }))
}
