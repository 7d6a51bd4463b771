//! `# Keyspace`: keys of each database that has any, as the shards have last told (see `keyspace::Count`).

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let now = page.server.engine.now().0;
    for (db, held) in page.server.engine.counts() {
        let (keys, expires, timed) = (held.keys, held.expires, held.timed);
        let avg_ttl = page.server.stats.lifetimes.average(db, now);
        page.field(
            &format!("db{}", db.0),
            format_args!("keys={keys},expires={expires},avg_ttl={avg_ttl},keys_with_volatile_items={timed}"),
        );
    }
}
