//! `archive-restore-on-start`: a primary without data files gets a snapshot file from its archive, which it then loads.

use std::path::Path;

use archive::catalog::Catalog;
use archive::format::{ID_FILE, TICKET_FILE, Ticket};
use archive::plan::ShardPlan;
use archive::{Error, Store};
use config::Config;
use node::drive::restore::Restore;
use node::server::Server;
use persistence::load::peek;
use platform::disk;
use runtime::log;

use super::offline;

/// Does nothing if the server has data files or a primary, or if the archive has no data of its shard.
pub fn restore_if_empty(server: &Server, config: &Config, store: &dyn Store) -> Result<(), Error> {
    let (control, dump) = (server.control.load(), disk::path(&config.snapshot.dbfilename));
    let is_replica = control.is_replica() || control.cluster.as_ref().is_some_and(|view| !view.me().is_primary);
    if is_replica || server.disk.len(dump).is_some() || peek::has_aof(&*server.disk, config) {
        return Ok(());
    }
    let mut catalog = match Catalog::read(store) {
        Err(Error::NoArchive) if server.disk.len(Path::new(ID_FILE)).is_none() => return Ok(()),
        Err(error @ Error::NoArchive) => {
            return Err(local(format!("{error}, but this server had an archive. To start empty, delete {ID_FILE}")));
        }
        catalog => catalog?,
    };
    let name = node::archive::shard_name(&control);
    let end = |catalog: &Catalog| catalog.shards.get(&name).and_then(|shard| shard.ranges().pop()).map(|it| it.1);
    let latest = end(&catalog);
    loop {
        let Err(error) = restore_shard(server, config, store, &catalog, &name) else { return Ok(()) };
        let Error::Damaged { key, .. } = &error else { return Err(error) };
        // Another base or an overlapping log may give the same data. An earlier time must not pass for the latest.
        if !catalog.exclude(key) || end(&catalog) != latest {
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
) -> Result<(), Error> {
    let dump = disk::path(&config.snapshot.dbfilename);
    let Some(shard) = catalog.shards.get(name) else { return Ok(()) };
    let Some(plan) = ShardPlan::latest(name, shard)? else {
        let is_base = |key: &str| key.starts_with(name) && key.ends_with(".rdb");
        let lost = catalog.damage.iter().find(|error| matches!(error, Error::Damaged { key, .. } if is_base(key)));
        return lost.cloned().map_or(Ok(()), Err);
    };
    log::notice("Archive: there are no data files, so the latest archived data are being restored");
    let own = server.disk.read(Path::new(TICKET_FILE)).map_err(local)?.map(|bytes| Ticket::parse(&bytes));
    let write = |name: &str, text: String| server.disk.replace(Path::new(name), text.as_bytes()).map_err(local);
    let info = plan.base_info(store)?;
    let scratch = config.cluster.enabled.then(|| tempfile::tempdir_in(".")).transpose().map_err(local)?;
    let target = offline::beside_server(
        server.registry.clone(),
        &info,
        dump,
        scratch.as_ref().map(|directory| directory.path()),
    )
    .map_err(local)?;
    let mut restore = Restore::new(&target);
    plan.restore(store, &info, &mut restore, &|_| ())?;
    let Ticket { restored, position, .. } = plan.ticket(shard, true, restore.offset());
    write(ID_FILE, format!("{}\n", catalog.format.deployment))?;
    write(TICKET_FILE, Ticket { restored, position, is_transient: true, ..own.unwrap_or_default() }.to_text())?;
    restore.set_position(&plan.position(restore.offset()));
    restore.save().map_err(local)
}

fn local(cause: impl ToString) -> Error {
    Error::Local(cause.to_string())
}
