//! The list of features. Sentinel mode is attached by the program, which owns its sockets.

use std::sync::Arc;

use archive::driver::Archive;
use command::binding::Binding;
use journal::{Record, RecordKind};
use node::control::Control;
use node::feature::Features;
use node::server::Server;
use platform::Platform;

/// Attaches the features that the configuration asks for to the server that `build` makes.
pub(crate) fn attach(
    mut control: Control,
    shards: usize,
    platform: &Platform,
    build: impl FnOnce(Control) -> Server,
) -> Server {
    let mut features = Features::default();
    site::driver::attach(&mut features, &mut control, shards, platform);
    let mut server = build(control);
    if features.shadows.is_some() {
        flush_in_steps(&mut server);
    }
    if server.startup_config.archive.url.is_some() && !server.is_sentinel() {
        features.attach(Arc::new(Archive::new(server.journal.clone(), platform.clone())));
    }
    search_driver::Search::attach(&mut features, &server.engine, platform);
    Server { features, ..server }
}

/// Outside of transactions, a site runs `FLUSHDB` and `FLUSHALL` like `SITE FLUSH`.
fn flush_in_steps(Server { registry, handlers, .. }: &mut Server) {
    let Some(site_flush) = registry.by_fullname(b"site|flush") else { return };
    for id in ["flushdb", "flushall"].into_iter().filter_map(|name| registry.by_fullname(name.as_bytes())) {
        handlers.alone[id.index()] = handlers.alone[site_flush.index()];
    }
}

/// A data command, by its full name.
pub(crate) fn find_data(name: &str) -> Option<&'static Binding> {
    commands::find(name).or((name == site::MERGE.name).then_some(&site::MERGE))
}

/// Checks the payloads that the core does not decode.
pub(crate) fn is_valid_record(record: &Record<'_>) -> bool {
    match record.kind {
        RecordKind::Roster => str::from_utf8(record.payload).is_ok_and(|it| it.parse::<roster::Announcement>().is_ok()),
        RecordKind::SiteState => site::is_valid_state(record.payload),
        RecordKind::Committed => str::from_utf8(record.payload).is_ok_and(|text| text.parse::<u64>().is_ok()),
        RecordKind::SharedConfig => !record.payload.is_empty() && record.payload.iter().all(u8::is_ascii_hexdigit),
        _ => false,
    }
}
