//! The fields of `INFO replication`.

use config::Config;
use journal::{Journal, ReplId};
use persistence::backlog::SpillStatus;

use super::{LinkStage, Role, State};

/// Receives the name and value of a field.
type Put<'a> = &'a mut dyn FnMut(&str, String);

impl State {
    /// Reports the role, the link and the replicas. `distrusts_primary`: the Sentinel rules have refused a full sync.
    pub fn info(&self, role: &Role, config: &Config, now: i64, end: u64, distrusts_primary: bool, put: Put<'_>) {
        match role {
            Role::Primary => put("role", "master".to_owned()),
            Role::Replica { host, port, online } => {
                put("role", "slave".to_owned());
                put("master_host", host.clone());
                put("master_port", port.to_string());
                let is_guarding =
                    config.replication.repl_sync_guard && self.guard.has_refused() || self.guard.refuses_by_default();
                self.link_info(*online, now, end, distrusts_primary || is_guarding, put);
                // Sentinels never promote a replica of priority 0.
                let priority = if self.lacks_primary_data() { 0 } else { config.replication.replica_priority };
                put("slave_priority", priority.to_string());
                put("slave_read_only", u8::from(config.replication.replica_read_only).to_string());
                put("replica_announced", u8::from(config.replication.replica_announced).to_string());
            }
        }
        if !self.guard.discarded.is_empty() {
            put(
                "master_replid_discarded",
                Vec::from_iter(self.guard.discarded.iter().map(ToString::to_string)).join(","),
            );
        }
        if !self.full_syncs().is_empty() {
            let counts = self.full_syncs().iter().map(|(reason, count)| format!("{}={count}", reason.name()));
            put("full_sync_reasons", Vec::from_iter(counts).join(","));
        }
        let replicas = || self.replicas.iter().filter(|replica| !replica.is_closing());
        put("connected_slaves", replicas().count().to_string());
        if let lost @ [_, ..] = &self.lost_replicas(config, now)[..] {
            put("replicas_lost", lost.join(","));
        }
        for (i, it) in self.refused.iter().enumerate() {
            let ((ip, port), lacks) = (it.name.rsplit_once(':').unwrap_or_default(), it.lacks.replace(',', " or"));
            put(&format!("refused_replica{i}"), format!("ip={ip},port={port},lacks={lacks}"));
        }
        put("replicas_waiting_psync", self.channels_waiting().to_string());
        if let Some(good) = self.good_replicas(config, now) {
            put("min_slaves_good_slaves", good.to_string());
        }
        for (i, replica) in replicas().enumerate() {
            let (ip, port, state) = (replica.ip(), replica.announced().port, replica.stage_name());
            let (offset, lag) = (replica.acked(), if replica.is_online() { replica.lag(now).max(0) } else { 0 });
            let mut text =
                format!("ip={ip},port={port},state={state},offset={offset},lag={lag},type={}", replica.kind());
            if let Some(codec) = replica.announced().codec.filter(|_| replica.is_online()) {
                let (codec, (plain, compressed)) = (codec.name(), replica.compressed);
                text += &format!(
                    ",repl_compression={codec},repl_compressed_bytes={compressed},repl_uncompressed_bytes={plain}"
                );
            }
            put(&format!("slave{i}"), text);
        }
        put("master_failover_state", self.failover_name().to_owned());
        let (is_throttling, throttled_ms) = self.throttling();
        put("repl_throttling", u8::from(is_throttling).to_string());
        put("repl_throttled_ms", throttled_ms.to_string());
    }

    fn link_info(&self, online: bool, now: i64, end: u64, distrusts_primary: bool, put: Put<'_>) {
        let link = self.upstream.status;
        let idle = (now - link.last_io) / 1000;
        put("master_link_status", if online { "up" } else { "down" }.to_owned());
        put("master_last_io_seconds_ago", if online { idle } else { -1 }.to_string());
        put("master_sync_in_progress", u8::from(link.stage == LinkStage::Sync).to_string());
        put("slave_read_repl_offset", (end + link.held).to_string());
        put("slave_repl_offset", end.to_string());
        put("replicas_repl_buffer_size", link.buffered.to_string());
        put("replicas_repl_buffer_peak", self.upstream.buffer_peak.to_string());
        if link.stage == LinkStage::Sync {
            let percent = link.sync_read as f64 * 100.0 / link.sync_total.max(1) as f64;
            put("master_sync_total_bytes", link.sync_total.to_string());
            put("master_sync_read_bytes", link.sync_read.to_string());
            put("master_sync_left_bytes", link.sync_total.saturating_sub(link.sync_read).to_string());
            put("master_sync_perc", format!("{:.2}", if link.sync_total > 0 { percent } else { 0.0 }));
            put("master_sync_last_io_seconds_ago", idle.to_string());
        }
        if let Some(failure) = self.upstream.failure.as_ref().filter(|_| !online) {
            put("master_link_down_reason", failure.replace(['\r', '\n'], " "));
        }
        if distrusts_primary {
            put("master_sync_refused", "1".to_owned());
        }
        if let Some(missed) = self.upstream.missed.text() {
            put("master_commands_missed", missed);
        }
        if !online {
            let down = if link.down_since == 0 { -1 } else { (now - link.down_since) / 1000 };
            put("master_link_down_since_seconds", down.to_string());
        }
    }
}

/// Reports the replication IDs and the backlog. `end` is the offset that the other fields were given.
pub fn backlog_info(journal: &Journal, spill: SpillStatus, config: &Config, end: u64, put: Put<'_>) {
    let history = journal.history();
    let (second, limit) = history.second().map_or((ReplId::NONE, -1), |(id, limit)| (id, limit.next_byte() as i64));
    put("master_replid", history.id.to_string());
    put("master_replid2", second.to_string());
    put("master_repl_offset", end.to_string());
    put("second_repl_offset", limit.to_string());
    put("master_repl_history", history.to_string());
    let backlog = journal.backlog();
    put("repl_backlog_active", u8::from(backlog.is_some()).to_string());
    put("repl_backlog_size", config.replication.repl_backlog_size.to_string());
    put("repl_backlog_first_byte_offset", backlog.map_or(0, |b| b.start.next_byte()).to_string());
    put("repl_backlog_histlen", backlog.map_or(0, |b| b.histlen()).to_string());
    put("repl_backlog_disk_bytes", spill.bytes.to_string());
    put("repl_backlog_disk_status", if spill.has_failed { "err" } else { "ok" }.to_owned());
}
