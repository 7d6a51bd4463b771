//! A server without event loops, sockets or a log, into which `rubellite restore` loads data.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::{Arc, Once};

use archive::format::BaseInfo;
use command::registry::Registry;
use config::Config;
use newtypes::LogLevel;
use node::server::Server;
use platform::Platform;
use runtime::{Reactor, entropy, log};
use service::drive::assemble;

use super::disk::SystemDisk;
use super::host::{ProcessHost, SystemClock};
use super::settings;

/// The [`backup::Offline`] of a process that runs no other server.
pub fn offline(registry: Registry, info: &BaseInfo, dump: &Path, scratch: Option<&Path>) -> Result<Server, String> {
    static PROCESS: Once = Once::new();
    PROCESS.call_once(|| {
        structures::hash::seed(entropy::seed(), entropy::seed());
        let mut config = Config::default();
        config.general.loglevel = LogLevel::Nothing;
        log::set(settings::log_settings(&config));
    });
    beside_server(registry, info, dump, scratch, (0, usize::MAX))
}

/// The same in a process that already has its hash seed and its log, and whose `maxmemory` and `threads` apply.
pub fn beside_server(
    registry: Registry,
    &BaseInfo { databases, is_site, compresses_values, .. }: &BaseInfo,
    dump: &Path,
    scratch: Option<&Path>,
    (maxmemory, threads): (u64, usize),
) -> Result<Server, String> {
    let mut config = Config::default();
    (config.general.databases, config.cluster.databases) = (databases.max(1).into(), databases.max(1).into());
    config.clients.proto_max_bulk_len = i64::MAX as u64;
    // The name is not stored.
    config.site.name = is_site.then(|| b"restored".to_vec());
    (config.memory.value_compression, config.memory.maxmemory) = (compresses_values, maxmemory);
    config.snapshot.save.clear();
    config.snapshot.dbfilename = dump.as_os_str().as_bytes().to_vec();
    if let Some(scratch) = scratch {
        config.cluster.enabled = true;
        config.cluster.config_file = scratch.join("nodes.conf").as_os_str().as_bytes().to_vec();
    }
    let waker = Reactor::new().map_err(|error| error.to_string())?.inbox().waker().clone();
    let host = Arc::new(ProcessHost::new(waker, Arc::default(), None, threads));
    let platform = Platform { disk: Arc::new(SystemDisk), clock: Arc::new(SystemClock), host };
    assemble::offline(Arc::new(config), registry, platform)
}
