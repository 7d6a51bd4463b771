//! `rubellite archive list` and `verify`.

use archive::catalog::{Catalog, Shard};
use archive::plan::Point;
use archive::time::Utc;
use archive::{Error, Store, read};
use indicatif::HumanBytes;

use super::Offline;
use super::files;
use super::job::Job;
use super::options::Options;
use super::output::{progress_bar, say};

/// One line for each restorable range, and for each gap between them.
fn ranges(shard: &Shard) -> Vec<String> {
    let (mut lines, mut end) = (Vec::new(), None);
    for (first, last) in shard.ranges() {
        lines.extend(end.replace(last).map(|end| format!("  gap         {} to {}", Utc(end), Utc(first))));
        lines.push(format!("  restorable  {} to {}", Utc(first), Utc(last)));
    }
    if let Some((last, newest)) = shard.stranded() {
        lines.push(format!("  gap         {} to {}: a log or a base is missing", Utc(last), Utc(newest)));
    }
    if lines.is_empty() {
        lines.push("  nothing is restorable".to_owned());
    }
    lines
}

/// What can be restored, for an error message.
pub fn available(catalog: &Catalog) -> String {
    let shard = |(name, shard): (&String, &Shard)| format!("Shard {name}:\n{}", ranges(shard).join("\n"));
    catalog.shards.iter().map(shard).collect::<Vec<_>>().join("\n")
}

/// Describes the archive. Damage is shown, but only `verify` fails for it.
pub fn list(store: &dyn Store, mut catalog: Catalog) -> Result<bool, Error> {
    let (format, size) = (&catalog.format, HumanBytes(catalog.bytes));
    say(format_args!("Deployment {}, format {}, {size}", format.deployment.escape_debug(), format.version));
    for (name, shard) in &catalog.shards {
        say(format_args!("\nShard {name}:"));
        ranges(shard).into_iter().for_each(say);
        let mut events = Vec::new();
        for (id, history) in &shard.histories {
            let origin = match history.origin.parents.first() {
                Some(fork) => format!("replaces {} at offset {}", fork.id.escape_debug(), fork.offset),
                None => "starts".to_owned(),
            };
            let end = history.runs.last().map_or(String::new(), |run| format!(", archived up to offset {}", run.to));
            events.push((history.origin.began, "history", format!("{id} {origin}{end}")));
            for &base in &history.bases {
                match read::base_info(store, history, base) {
                    Ok(info) => {
                        let text = format!("offset {}, {} keys, {}", base.offset, info.keys, HumanBytes(info.size));
                        events.push((base.time, "base", text));
                    }
                    Err(error) => catalog.damage.push(error),
                }
            }
        }
        for (mark, command) in shard.flushes(store, &mut catalog.damage)? {
            events.push((mark.time, command, format!("offset {}; restore to this time to undo it", mark.offset)));
        }
        events.sort();
        events.iter().for_each(|(time, kind, text)| say(format_args!("  {kind:<10}  {}  {text}", Utc(*time))));
    }
    catalog.damage.iter().for_each(|damage| say(format_args!("Warning: {damage}")));
    Ok(true)
}

/// Checks every object and rehearses a restore. Returns whether all is well.
pub fn verify(store: &dyn Store, mut catalog: Catalog, offline: Offline) -> Result<bool, Error> {
    let (mut damage, bar) = (std::mem::take(&mut catalog.damage), progress_bar(catalog.bytes));
    catalog.shards.values().try_for_each(|shard| shard.check(store, &mut damage, &|bytes| bar.inc(bytes)))?;
    bar.finish_and_clear();
    let mut seen = Vec::new();
    let rehearsal = loop {
        if !damage.is_empty() {
            catalog = confirm(store, &mut damage)?;
        }
        match rehearse(store, &catalog, offline) {
            Err(error @ Error::Damaged { .. }) if !seen.contains(&error) => {
                seen.push(error.clone());
                damage.push(error);
            }
            result => break result,
        }
    };
    damage.iter().for_each(|error| say(format_args!("Error: {error}")));
    say(available(&catalog));
    rehearsal?;
    say(match damage.len() {
        0 => "OK: every checksum matches, and the rehearsed restore succeeded".to_owned(),
        count => format!("The rehearsed restore succeeded, but {count} objects are damaged"),
    });
    Ok(damage.is_empty())
}

/// Lists the archive again, since retention may have deleted objects meanwhile. Keeps the damage that the archive still has, and
/// returns a catalog without those objects.
fn confirm(store: &dyn Store, damage: &mut Vec<Error>) -> Result<Catalog, Error> {
    let mut catalog = Catalog::read(store)?;
    let gaps: Vec<Error> = catalog.shards.values().flat_map(Shard::missing_logs).collect();
    let key = |error: &Error| if let Error::Damaged { key, .. } = error { key.clone() } else { String::new() };
    for error in std::mem::take(damage) {
        if catalog.damage.contains(&error) || catalog.exclude(store, &key(&error))? {
            damage.push(error);
        }
    }
    damage.extend(gaps);
    Ok(catalog)
}

fn rehearse(store: &dyn Store, catalog: &Catalog, offline: Offline) -> Result<(), Error> {
    let directory =
        tempfile::tempdir().map_err(|error| Error::Local(format!("cannot create a temporary directory: {error}")))?;
    let mut options = Options::default();
    options.compares = true;
    let mut job = Job::new(store, catalog, &options, Point::Latest, &[])?;
    job.announce();
    files::restore(&mut job, directory.path(), offline)
}

#[cfg(test)]
mod tests {
    use archive::format::ONLY_SHARD;

    use super::*;

    #[test]
    fn an_object_that_was_deleted_after_the_listing_is_no_damage() {
        let fixture =
            concat!("file://", env!("CARGO_MANIFEST_DIR"), "/../../features/archive/fixtures/format-1/failover");
        let (fixture, copy) = (archive_store::open(fixture).unwrap(), tempfile::tempdir().unwrap());
        let store = archive_store::open(&format!("file://{}", copy.path().display())).unwrap();
        for object in fixture.list("", "", archive::END).map(Result::unwrap) {
            store.put(&object.key, object.size, &mut &*fixture.get(&object.key, 0..object.size).unwrap()).unwrap();
        }
        let histories = Catalog::read(&*store).unwrap().shards.remove(ONLY_SHARD).unwrap().histories;
        let expired = Vec::from_iter(histories.values().map(|it| format!("{}/log-{1:020}-{1:020}-1", it.directory, 0)));
        expired.iter().for_each(|key| store.put(key, 0, &mut std::io::empty()).unwrap());
        let mut damage = Vec::new();
        Catalog::read(&*store).unwrap().shards[ONLY_SHARD].check(&*store, &mut damage, &|_| ()).unwrap();
        store.delete(&expired[0]).unwrap();
        assert_eq!(damage.len(), 2);
        confirm(&*store, &mut damage).unwrap();
        assert_eq!(damage.len(), 1, "the other is still there");
        store.delete(&expired[1]).unwrap();
        confirm(&*store, &mut damage).unwrap();
        assert_eq!(damage, []);
    }
}
