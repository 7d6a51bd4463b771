//! `archive-restore-on-start`: a primary without current data files gets a snapshot file from its archive, which it then loads.

use std::path::Path;

use archive::catalog::Catalog;
use archive::format::{Fork, ID_FILE, TICKET_FILE, Ticket};
use archive::plan::ShardPlan;
use archive::{Error, Store};
use config::Config;
use node::server::Server;
use persistence::load::peek;
use platform::disk;
use runtime::log;
use service::drive::restore::Restore;

use super::offline;

/// What the data directory holds.
struct Files {
    ticket: Ticket,
    has_snapshot: bool,
    position: Option<Fork>,
}

impl Files {
    /// Whether `rubellite restore` has written them, and no server has archived from them yet.
    fn are_from_restore(&self) -> bool {
        let is_same = self.position.is_none() || self.position == self.ticket.position;
        self.has_snapshot && self.ticket.restored.is_some() && !self.ticket.is_transient && is_same
    }
}

/// Does nothing if the server has an AOF, a primary or the files of `rubellite restore`, or if the archive has nothing newer.
pub fn restore_if_behind(server: &Server, config: &Config, store: &dyn Store) -> Result<(), Error> {
    let (control, dump) = (server.control.load(), disk::path(&config.snapshot.dbfilename));
    let is_replica = control.is_replica() || control.cluster.as_ref().is_some_and(|view| !view.me().is_primary);
    if is_replica || peek::has_aof(&*server.disk, config) || service::group::is_restored(server) {
        return Ok(());
    }
    let ticket = server.disk.read(Path::new(TICKET_FILE)).map_err(local)?;
    let logged = persistence::recovery::position(&*server.disk, config);
    let position = logged.unwrap_or_else(|| peek::snapshot_position(&*server.disk, config));
    let files = Files {
        ticket: ticket.and_then(|bytes| Ticket::parse(&bytes)).unwrap_or_default(),
        has_snapshot: logged.is_some() || server.disk.len(dump).is_some(),
        position: position.map(|(id, offset)| Fork { id: id.to_string(), offset: offset.0 }),
    };
    if files.are_from_restore() {
        return Ok(());
    }
    let mut catalog = match Catalog::read(store) {
        Err(Error::NoArchive) if server.disk.len(Path::new(ID_FILE)).is_none() => return Ok(()),
        Err(error @ Error::NoArchive) => {
            return Err(local(format!(
                "{error}, but this server had an archive. To start without it, delete {ID_FILE}"
            )));
        }
        catalog => catalog?,
    };
    let name = archive::driver::shard_name(&control);
    let end = |catalog: &Catalog| catalog.shards.get(&name).and_then(|shard| shard.ranges().pop()).map(|it| it.1);
    let latest = end(&catalog);
    loop {
        let Err(error) = restore_shard(server, config, store, &catalog, &name, &files) else { return Ok(()) };
        let Error::Damaged { key, .. } = &error else { return Err(error) };
        // Another base or an overlapping log may give the same data. An earlier time must not pass for the latest.
        if !catalog.exclude(store, key)? || end(&catalog) != latest {
            return Err(error);
        }
        log::warning(format!("Archive: {error}; trying without it"));
    }
}

fn restore_shard(
    server: &Server,
    config: &Config,
    store: &dyn Store,
    catalog: &Catalog,
    name: &str,
    files: &Files,
) -> Result<(), Error> {
    let dump = disk::path(&config.snapshot.dbfilename);
    let Some(shard) = catalog.shards.get(name) else { return Ok(()) };
    let Some(plan) = ShardPlan::latest(store, name, shard)? else {
        let is_base = |key: &str| key.starts_with(name) && key.ends_with(".rdb");
        let lost = catalog.damage.iter().find(|error| matches!(error, Error::Damaged { key, .. } if is_base(key)));
        return lost.filter(|_| !files.has_snapshot).cloned().map_or(Ok(()), Err);
    };
    if files.has_snapshot {
        if !plan.supersedes(store, shard, files.position.as_ref(), &files.ticket)? {
            return Ok(());
        }
        let aside = [&config.snapshot.dbfilename[..], b".superseded"].concat();
        let aside = disk::path(&aside);
        server.disk.remove(aside);
        server.disk.keep(dump, aside).map_err(local)?;
        log::warning(format!("Archive: the snapshot file lacks archived writes, and is kept as {}", aside.display()));
    }
    log::notice("Archive: restoring the latest archived data");
    let write = |name: &str, text: String| server.disk.replace(Path::new(name), text.as_bytes()).map_err(local);
    let mut info = plan.base_info(store)?;
    info.compresses_values |= config.memory.value_compression;
    let scratch = config.cluster.enabled.then(|| tempfile::tempdir_in(".")).transpose().map_err(local)?;
    let target = offline::beside_server(
        server.registry.clone(),
        &info,
        dump,
        scratch.as_ref().map(|directory| directory.path()),
        (config.memory.maxmemory, server.host.parallelism().threads),
    )
    .map_err(local)?;
    let mut restore = Restore::new(&target);
    plan.restore(store, &info, &mut restore, &|_| ())?;
    let Ticket { restored, position, .. } = plan.ticket(shard, true, restore.offset());
    write(ID_FILE, format!("{}\n", catalog.format.deployment))?;
    write(TICKET_FILE, Ticket { restored, position, is_transient: true, ..files.ticket.clone() }.to_text())?;
    restore.set_position(&plan.position(restore.offset()));
    restore.save().and_then(|()| service::group::note_restore(server)).map_err(local)
}

fn local(cause: impl ToString) -> Error {
    Error::Local(cause.to_string())
}
