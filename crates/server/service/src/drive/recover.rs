//! Loading at startup. Clients that are served meanwhile get `LOADING` until `Control::loading` is cleared.

use authority::{Evidence, Verdict};
use engine::background::Sleeper;
use journal::{ReplId, ReplOffset};
use node::feature::Event;
use node::import::{Files, Loading};
use node::run::Executor;
use node::run::call::ControlTable;
use node::server::{LogLevel, Server};
use persistence::load::{LoadError, Reader, Recovery, peek};
use roster::Standing;

use crate::group::Damage;

/// Loads what the working directory holds, and opens the data to clients. `executor` is this thread's alone.
///
/// Returns the replication offset of the loaded data. Keys that expire afterwards move the journal, but add no data.
pub fn recover(server: &Server, controls: ControlTable, executor: usize) -> Result<u64, LoadError> {
    let sleeper = Sleeper::new();
    let mut executor = Executor::with_wake(server, controls, executor, sleeper.clone());
    let from_aof = peek::loads_aof(&*server.disk, &executor.control().config);
    if let Some(node) = &server.cluster {
        let former_ports = node.ask(|machine| machine.former_ports().to_vec());
        server.durability.follow_port_change(&server.control.load().config, &former_ports);
    }
    super::early_cut::run(server);
    let Loaded { recovery, has_whole_aof, cut } = load(Files::at_startup(&mut executor, sleeper))?;
    if server.features.shadows.is_some()
        && let Some(site::Unmergeable { db, key, what }) = executor.lease.all_shards().find_map(site::Unmergeable::find)
    {
        return Err(LoadError::Unmergeable { db: db.0, key, what });
    }
    if executor.op.has_skipped_shadows && server.persistence.aof.is_on() {
        // The metadata would not describe later writes, should this server become a site again.
        server.persistence.schedule_rewrite();
    }
    let offset = server.journal.end().0;
    let (source, journal) = (server.data_offset.clone(), server.journal.clone());
    let current_data_offset = move || source.get(journal.history().id);
    if !executor.control().is_replica() {
        let data_offset = ReplOffset(server.persistence.loading.figures().data_offset.unwrap_or(offset));
        server.data_offset.loaded(&server.journal.history(), data_offset, &server.stats);
        server.persistence.aof.record_data_offset(Box::new(current_data_offset.clone()));
    }
    let is_as_loaded = !server.replication.with(|state| state.is_hollow()) && !server.is_sentinel();
    server.persistence.recovery.start(&executor.control().config, is_as_loaded, Box::new(current_data_offset));
    server.notify(Event::Loaded { from_aof });
    match recovery {
        Recovery::Clean => {}
        Recovery::Leftover => server.watched.with(|monitored| monitored.loaded_leftover()),
        Recovery::Unverified => server.watched.with(|monitored| monitored.loaded_unverified()),
        Recovery::Altered => server.watched.with(|monitored| monitored.loaded_altered()),
    }
    if let Some(node) = &server.cluster {
        node.finish_loading_imports();
        node::cluster_actions::carry_out(&mut executor);
        node.aside.load(&executor.control(), &server.engine, &*server.disk, &*server.host);
    }
    let has_sentinels = server.recall_sentinels(&executor.control());
    // The record of the last shutdown must be gone before the data change, or a crash would look like a restore.
    node::replication::watched::save_now(server, &executor.control());
    let (control, is_hollow) = (executor.control(), server.replication.with(|state| state.is_hollow()));
    server.durability.start(&control.config, !control.is_replica(), has_whole_aof && !is_hollow, cut);
    server.durability.with(|state, at| server.enter_shard(state, at));
    server.write_files();
    let (now, guard_ms) = (server.monotonic_ms(), executor.control().config.replication.sentinel_guard_ms);
    executor.publish_control(|control| {
        (control.loading, control.recovering) = (false, false);
        if server.durability.is_on() && !control.is_replica() {
            control.authority.observe(now, Evidence::Roster(Standing::TakingOver));
        }
        control.authority.observe(now, Evidence::Loaded { guard_ms, has_sentinels });
    });
    crate::shared::Startup::loaded(&mut executor);
    if executor.control().authority.awaits_confirmation() {
        let line = if matches!(executor.control().authority.on_writes(), Verdict::Hold(_)) {
            log_text::start::WAITS_FOR_SENTINELS
        } else {
            &log_text::start::guarded(guard_ms)
        };
        server.host.log_step(LogLevel::Notice, line);
    }
    executor.lease.release();
    if control.config.group.list.is_some() && !control.is_replica() {
        // It needs the votes of its witnesses, which call only once a second by themselves.
        crate::durability::takeover::summon_sentinels(&executor);
    }
    Ok(offset)
}

struct Loaded {
    recovery: Recovery,
    has_whole_aof: bool,
    cut: Option<(ReplId, ReplOffset)>,
}

/// Reads the data files. A damaged member of a group continues without them.
fn load(mut files: Files<'_, '_>) -> Result<Loaded, LoadError> {
    // The role in `nodes.conf` must apply first: loading as a primary journals expiries and changes the replication ID.
    node::cluster_actions::carry_out(files.executor());
    let (server, control) = (files.executor().server, files.executor().control());
    let (loading, damage) = (Loading(server), Damage::of(server));
    let record_doubt = || server.durability.record_doubt(&control.config);
    let mut reader = Reader::new(&loading, &mut files);
    reader.record_doubt = &record_doubt;
    let damaged_file = match (!control.is_damaged).then(|| reader.recover()) {
        None => None,
        Some(Ok(recovery)) => {
            if let Some(damage) = damage.filter(|_| reader.found_altered_aof()) {
                damage.note_altered(server);
            }
            return Ok(Loaded { recovery, has_whole_aof: reader.found_whole_aof(), cut: reader.found_cut() });
        }
        Some(Err(error)) => {
            use LoadError::{Base, Changed, Corrupt, Length, OpenAof, Truncated};
            let file = damage.and_then(|_| reader.damage(&error));
            let needs_repair = match damage {
                Some(_) => file.is_some() && control.config.aof.appendonly,
                None => matches!(
                    error,
                    Base { .. }
                        | Changed { .. }
                        | Corrupt { .. }
                        | Length { .. }
                        | Truncated { .. }
                        | OpenAof { error: None, .. }
                ),
            };
            if needs_repair {
                server.durability.withdraw_proof(&server.control.load().config);
            }
            Some(file.ok_or(error)?)
        }
    };
    damage.expect("only a member continues after damage").start_empty(files.executor(), damaged_file);
    Ok(Loaded { recovery: Recovery::Clean, has_whole_aof: false, cut: None })
}
