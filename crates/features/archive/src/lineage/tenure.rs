//! What the writer does to stay the writer: it checks the fence, and replaces the small objects that a lifecycle rule has deleted.

use super::claim::{self, Claim, Reason};
use crate::format::{self, FORMAT, Format, GRACE_MS, Term};
use crate::{Error, Refusal, Situation, Store};

/// A claim that this server holds.
pub(crate) struct Tenure {
    pub shard: String,
    pub claim: Claim,
    pub(super) format: Format,
    /// The monotonic time at which the claim was last seen to be the newest.
    pub(super) confirmed: i64,
    /// The milliseconds after which its next log was due then.
    pub promised: i64,
}

impl Tenure {
    fn directory(&self) -> String {
        format!("{}/{}", self.shard, self.claim.history)
    }

    /// Writes those of the objects that describe the deployment and this history that do not exist.
    pub fn describe(&self, store: &dyn Store) -> Result<(), Error> {
        format::put_json(store, FORMAT, &self.format)?;
        if self.format.cluster {
            let document = serde_json::json!({ "deployment": self.format.deployment });
            format::put_json(store, &format::shard_key(&self.shard), &document)?;
        }
        format::put_json(store, &format::origin_key(&self.directory()), &self.claim.origin)?;
        let term = Term { epoch: self.claim.epoch, since: self.claim.since };
        format::put_json(store, &term.key(&self.directory()), &self.claim.reason)
    }

    /// Puts back the descriptions, if one that a restore needs is missing.
    pub fn repair(&self, store: &dyn Store) -> Result<(), Error> {
        let term = Term { epoch: self.claim.epoch, since: self.claim.since };
        for key in [FORMAT.to_owned(), format::origin_key(&self.directory()), term.key(&self.directory())] {
            if !format::exists(store, &key)? {
                return self.describe(store);
            }
        }
        Ok(())
    }

    /// Fails if another server is the writer now. A thorough check lists the claims, which costs more than looking for the next
    /// one, and also finds out whether objects are being deleted. Returns false if they are.
    pub fn confirm(&mut self, store: &dyn Store, situation: &Situation, is_thorough: bool) -> Result<bool, Error> {
        let mut is_intact = true;
        if is_thorough || format::exists(store, &claim::key(&self.shard, self.claim.epoch + 1))? {
            let mut later = claim::epochs(store, &self.shard, self.claim.epoch - 1)?;
            is_intact = later.contains(&self.claim.epoch);
            later.retain(|epoch| *epoch > self.claim.epoch);
            if !later.is_empty() {
                self.reclaim(store, situation, &later)?;
            } else if !is_intact && !self.claim.create(store, &self.shard)? {
                return Err(Error::Refused(Refusal::Replaced));
            }
        }
        self.confirmed = situation.monotonic;
        Ok(is_intact)
    }

    /// Overrules claims that have presumed this server to have stopped, unless it has been silent long enough to justify them.
    fn reclaim(&mut self, store: &dyn Store, situation: &Situation, later: &[u64]) -> Result<(), Error> {
        let replaced = Err(Error::Refused(Refusal::Replaced));
        let mut mine = Claim { reason: Reason::Reclaim, ..self.claim.clone() };
        let is_late = situation.monotonic - self.confirmed > self.promised + GRACE_MS;
        for &epoch in later {
            let claim = Claim::read(store, &self.shard, epoch)?;
            mine.epoch = epoch;
            // An equal claim is an earlier attempt whose reply was lost.
            if claim != mine && (is_late || !matches!(claim.reason, Reason::Restart | Reason::Release)) {
                return replaced;
            }
        }
        mine.epoch += 1;
        if !mine.create(store, &self.shard)? {
            return replaced;
        }
        let next = Tenure { shard: self.shard.clone(), claim: mine, format: self.format.clone(), ..*self };
        next.describe(store)?;
        *self = next;
        Ok(())
    }
}
