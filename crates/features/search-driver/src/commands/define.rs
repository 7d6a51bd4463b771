//! FT.CREATE, FT.ALTER, FT.DROPINDEX, the alias commands, FT.SYNUPDATE, FT.DICTADD and FT.DICTDEL.

use std::sync::Arc;

use keyspace::DbIndex;
use node::run::task::Lock;
use resp::Error;
use search::engine::Definition;

use super::caller::{Answered, Caller, search};
use super::parts::{self, Operation};
use super::sync;
use crate::catalog::{Catalog, Stamp};
use crate::error;

#[derive(Clone, Copy)]
pub enum Change {
    Create,
    Alter,
    Drop,
    AddAlias,
    UpdateAlias,
    DeleteAlias,
    AddSynonyms,
    AddTerms,
    DeleteTerms,
}

/// The forms that are replicated succeed if there is nothing to do.
fn is_idempotent(caller: &Caller) -> bool {
    caller.name.starts_with("ft._")
}

impl Change {
    /// The command for replicas and the AOF, as Redis writes it. Deleted documents have been journaled one by one.
    fn journaled(self, caller: &Caller) -> Vec<&[u8]> {
        let name: &[u8] = match self {
            Change::Create => b"FT._CREATEIFNX",
            Change::Alter => b"FT._ALTERIFNX",
            Change::Drop => return vec![b"FT._DROPINDEXIFX", caller.arg(1)],
            Change::AddAlias => b"FT._ALIASADDIFNX",
            Change::UpdateAlias => b"FT.ALIASUPDATE",
            Change::DeleteAlias => b"FT._ALIASDELIFX",
            Change::AddSynonyms => b"FT.SYNUPDATE",
            Change::AddTerms => b"FT.DICTADD",
            Change::DeleteTerms => b"FT.DICTDEL",
        };
        [vec![name], caller.args_from(1)].concat()
    }

    /// The changed catalog, and whether the existing keys are to be scanned.
    fn apply(self, caller: &Caller, old: &Catalog) -> Result<(Catalog, bool), Error> {
        let (name, mut new, mut scans) = (caller.arg(1), old.clone(), true);
        let unchanged = |error| if is_idempotent(caller) { Ok((old.clone(), false)) } else { Err(error) };
        let permitted = |name| old.resolve(name).and_then(|index| caller.check_access(index, false).map(|()| index));
        let (exists, is_alias) = (old.resolve(name).is_ok(), old.aliases.get(name).is_some());
        match self {
            Change::Create if exists => return unchanged(error::EXISTS),
            Change::Create => {
                let definition = Definition::parse(name, &caller.args_from(2))?;
                caller.check_access(&definition, false)?;
                scans = !definition.skips_initial_scan();
                new.insert(Arc::new(definition));
            }
            Change::Alter => {
                let altered = permitted(name)?.alter(&caller.args_from(2), is_idempotent(caller))?;
                scans = !altered.skips_scan;
                new.insert(Arc::new(altered.definition));
            }
            Change::Drop if !exists => return unchanged(error::NOTHING_TO_DROP),
            Change::Drop => new.remove(permitted(name)?.name()),
            Change::AddAlias if is_alias => return unchanged(error::ALIAS_EXISTS),
            Change::AddAlias | Change::UpdateAlias => {
                let index = old.indexes.get(caller.arg(2)).ok_or_else(|| error::no_index(caller.arg(2)))?;
                caller.check_access(index, false)?;
                if is_alias {
                    permitted(name)?;
                } else if exists {
                    return Err(error::ALIAS_IS_INDEX);
                }
                new.aliases.insert(name, index.name());
            }
            Change::DeleteAlias if !is_alias => return unchanged(error::NO_ALIAS),
            Change::DeleteAlias => {
                permitted(name)?;
                new.aliases.remove(name);
            }
            Change::AddSynonyms => {
                scans = !caller.arg(3).eq_ignore_ascii_case(b"SKIPINITIALSCAN");
                let terms = caller.args_from(if scans { 3 } else { 4 });
                new.insert(Arc::new(permitted(name)?.with_synonyms(caller.arg(2), &terms)?));
            }
            Change::AddTerms => {
                new.dictionaries.add(name, &caller.args_from(2))?;
                if !caller.obeys && new.dictionaries != old.dictionaries {
                    new.dictionaries.check_size()?;
                }
            }
            Change::DeleteTerms => new.dictionaries.remove(name, &caller.args_from(2)),
        }
        Ok((new, scans))
    }

    fn reply(self, caller: &Caller, old: &Catalog, new: &Catalog) -> Answered {
        caller.reply(|reply| match self {
            Change::AddTerms | Change::DeleteTerms => {
                reply.length(new.dictionaries.terms().abs_diff(old.dictionaries.terms()));
            }
            _ => reply.ok(),
        })
    }
}

pub async fn change(caller: Arc<Caller>, change: Change) -> Answered {
    if matches!(change, Change::Create)
        && let Ok(language) = Definition::parse(caller.arg(1), &caller.args_from(2)).map(|it| it.language())
    {
        // The scan begins under the global lock.
        caller.task.compute(language.needs_dictionary() && !caller.obeys, move || language.prepare()).await;
    }
    if caller.is_cluster_wide() {
        let mut deadline = None;
        loop {
            let old = sync::newest_writable(&caller).await?;
            let (new, _) = change.apply(&caller, &old.catalog)?;
            let reply = change.reply(&caller, &old.catalog, &new);
            if new == old.catalog || sync::publish(&caller, new, &old).await? {
                return reply;
            }
            caller.pause(&mut deadline).await?;
        }
    }
    let task = caller.task.clone();
    let step = task.locked(Lock::Global, move |call| {
        let old = search(call).installed();
        let (new, scans) = change.apply(&caller, &old.catalog)?;
        let reply = change.reply(&caller, &old.catalog, &new);
        let name = old.catalog.resolve(caller.arg(1)).map_or(caller.arg(1), |index| index.name());
        if new != old.catalog {
            // Only the nodes of a cluster compare stamps, and computing one reads every definition.
            let stamp = if caller.control.config.cluster.enabled { new.stamp() } else { Stamp::new() };
            search(call).install_changes(&mut call.lease().space(DbIndex(0)), new, stamp, &[name], scans);
        } else if let Some((definition, live)) = old.indexes.get(name)
            && matches!(change, Change::AddSynonyms)
            && scans
        {
            // Terms that were added with SKIPINITIALSCAN now apply to the older documents too.
            live.set_synonyms(definition.clone(), false);
        } else {
            return reply;
        }
        call.propagate(DbIndex(0), &change.journaled(&caller));
        reply
    });
    step.await
}

/// The documents are deleted first, so that the command can be repeated if it fails.
pub async fn drop_index(caller: Arc<Caller>, deletes_by_default: bool) -> Answered {
    let deletes = match caller.args_from(2).join(&b' ').to_ascii_uppercase().as_slice() {
        // Some clients send an empty argument in place of no option.
        b"" => deletes_by_default,
        b"DD" => true,
        b"KEEPDOCS" | b"_FORCEKEEPDOCS" => false,
        _ => return Err(resp::error::common::SYNTAX),
    };
    if deletes && (!is_idempotent(&caller) || caller.installed.catalog.resolve(caller.arg(1)).is_ok()) {
        // Nothing is deleted unless all shards accept writes.
        sync::newest_writable(&caller).await?.catalog.resolve(caller.arg(1)).map_err(|_| error::NOTHING_TO_DROP)?;
        sync::on_index(&caller, 1, |target| parts::collect(caller.clone(), target, Operation::Delete)).await?;
    }
    change(caller, Change::Drop).await
}
