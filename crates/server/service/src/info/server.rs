//! `# Server`: the program and its process.

use std::path::Path;

use platform::product::COMPATIBLE_VERSION;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let config = page.control.config.clone();
    let facts = server.host.process();
    let now = server.engine.now().0;
    let uptime = (now - server.life.started).max(0) / 1000;
    page.field("redis_version", COMPATIBLE_VERSION);
    page.field("server_name", "rubellite");
    page.field("rubellite_version", &facts.version);
    page.field("rubellite_source_id", &facts.source);
    page.flag("rubellite_pgo", facts.has_pgo);
    page.absent(&["redis_git_sha1", "redis_git_dirty"]);
    page.field("redis_build_id", &facts.build);
    let mode = match page.server {
        server if server.is_sentinel() => "sentinel",
        server if server.cluster.is_some() => "cluster",
        _ => "standalone",
    };
    page.field("redis_mode", mode);
    page.field("server_mode", mode);
    page.field("os", &facts.os);
    page.field("arch_bits", usize::BITS);
    page.field("monotonic_clock", "POSIX clock_gettime");
    page.field("multiplexing_api", &facts.poll);
    page.field("gcc_version", &facts.compiler);
    page.field("process_id", facts.pid);
    page.field("process_supervised", if facts.supervisor.is_empty() { "no" } else { facts.supervisor });
    page.field("run_id", &server.life.run_id);
    page.field("tcp_port", config.main_port());
    page.field("server_time_usec", server.clock.system().unix_micros());
    page.field("uptime_in_seconds", uptime);
    page.field("uptime_in_days", uptime / 86400);
    page.field("hz", config.general.hz);
    page.field("configured_hz", config.general.hz);
    page.field("clients_hz", config.general.hz);
    page.field("lru_clock", (now / 1000) & 0xff_ffff);
    page.field("executable", &facts.executable);
    let config_file = facts.config_file.as_deref().unwrap_or(Path::new(""));
    page.field("config_file", config_file.to_string_lossy());
    page.field("config_arguments", server.features.get::<super::Arguments>().map_or("", |it| &it.0));
    page.flag("io_threads_active", server.clients.mailboxes.len() > 1);
    page.field("availability_zone", String::from_utf8_lossy(&config.cluster.availability_zone));
    listeners(page);
    if server.life.shutdown.is_under_way() {
        page.flag("shutdown_in_progress", true);
    }
    if let Some(left) = crate::shutdown::left(server) {
        page.field("shutdown_in_milliseconds", left);
    }
    if crate::shutdown::wants_failover(server) {
        page.flag("shutdown_wants_failover", true);
    }
    page.field("threads", server.clients.mailboxes.len());
    page.field("threads_in_use", server.life.threads_in_use.load(std::sync::atomic::Ordering::Relaxed));
    page.field("shards", server.engine.map.shards());
    page.field("config_pending_restart", config::pending_restart(&server.startup_config, &config).join(","));
    page.field("config_ignored", crate::shared::stock::ignored(server).join(","));
    let stored = server.files.stored.lock().clone();
    if !server.is_sentinel() {
        page.flag("acl_unsaved", stored.users.digest() != page.control.users.digest());
    }
    if let Some(shared) = crate::shared::SharedConfig::of(server) {
        let (value, status) = (shared.value(), shared.status(&server.control.load()));
        page.field("shared_config_version", value.version.number);
        page.field("shared_config_items", value.items().join(","));
        page.field("shared_config_overrides", value.overrides(&stored).join(","));
        page.field("shared_config_conflicts", shared.conflicts());
        let is_on = |name| page.control.users.named(name).is_some_and(|user| user.on);
        let enabled = stored.users.iter().filter(|user| !user.on && is_on(&user.name));
        let enabled =
            Vec::from_iter(enabled.map(|user| String::from_utf8_lossy(&user.name).replace(char::is_control, "?")));
        page.field("shared_config_enabled_users", enabled.join(" "));
        let local = Vec::from_iter(page.control.overridden.keys().copied()).join(",");
        page.field("shared_config_local", local);
        page.field("shared_config_status", status);
    }
}

/// Each kind of listener has a number of its own, as with the peers.
fn listeners(page: &mut Page<'_>) {
    let config = page.control.config.clone();
    let network = &config.network;
    let bind: String =
        network.bind.iter().map(|address| format!(",bind={}", String::from_utf8_lossy(address))).collect();
    if network.port != 0 {
        page.field("listener0", format_args!("name=tcp{bind},port={}", network.port));
    }
    if let Some(path) = &network.unixsocket {
        page.field("listener1", format_args!("name=unix,bind={}", String::from_utf8_lossy(path)));
    }
    if config.tls.port != 0 {
        page.field("listener2", format_args!("name=tls{bind},port={}", config.tls.port));
    }
}
