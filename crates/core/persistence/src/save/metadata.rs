//! What a snapshot or an AOF base records about its data: auxiliary fields or annotations.

use ::aof::lineage::Lineage;
use platform::product::COMPATIBLE_VERSION;

use crate::{Dataset, Persistence, origin};

pub(super) type Metadata = Vec<(Vec<u8>, Vec<u8>)>;

impl Persistence {
    /// The auxiliary fields of an RDB file of these data.
    pub(super) fn aux_fields(&self, data: &Dataset<'_>, is_aof_base: bool) -> Metadata {
        let mut fields: Vec<(&str, String)> = vec![
            ("redis-ver", COMPATIBLE_VERSION.to_owned()),
            ("redis-bits", "64".to_owned()),
            ("ctime", data.seconds().to_string()),
            ("used-mem", self.platform.host.used_memory().to_string()),
        ];
        fields.extend(self.journal.stream_db().map(|db| ("repl-stream-db", db.0.to_string())));
        // Without a backlog, the journal's position means nothing to another server.
        if self.journal.has_backlog() {
            fields.push(("repl-id", data.history.id.to_string()));
            fields.push(("repl-offset", self.journal.end().0.to_string()));
            fields.push(("repl-history", data.history.to_string()));
            fields.extend(data.data_offset.map(|offset| ("repl-data-offset", offset.to_string())));
        }
        fields.extend(origin_field(data));
        if is_aof_base && self.aof.is_unshared() {
            fields.push((crate::aof::BEGAN_EMPTY, "1".to_owned()));
        }
        if !is_aof_base && self.aof.is_on() && !self.aof.is_incomplete() {
            fields.extend(data.node_id.clone().map(|id| (crate::aof::OF_NODE, id)));
        }
        if !is_aof_base {
            fields.extend(self.aof.snapshot_lineage(data.changes).map(|it| (Lineage::FIELD, it.to_string())));
        }
        fields.push(("aof-base", u8::from(is_aof_base).to_string()));
        fields.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }
}

/// The annotations at the start of an AOF base of commands.
pub(super) fn annotations(data: &Dataset<'_>) -> Metadata {
    let timestamp = data.config.aof.aof_timestamp_enabled.then(|| ("TS", data.seconds().to_string()));
    timestamp.into_iter().chain(origin_field(data)).map(|(name, value)| (name.into(), value.into())).collect()
}

fn origin_field(data: &Dataset<'_>) -> Option<(&'static str, String)> {
    data.config.snapshot.rdb_compatible_with.origin.map(|redis| (origin::FIELD, redis.to_string()))
}
