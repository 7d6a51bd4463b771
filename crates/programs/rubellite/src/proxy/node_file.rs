//! Derives a proxy's configuration from the file of the cluster node on its host.

use config::{CommandLine, Config, SENTINEL_PORT_OFFSET, directives};

/// In the file, these describe the node's process. The proxy takes them only from its command line.
const OF_THE_NODE: [&str; 8] =
    ["unixsocket", "metrics-port", "pidfile", "logfile", "daemonize", "supervised", "requirepass", "aclfile"];

/// `node` has the directive `cluster`. The error is a message for the operator.
pub fn derive(node: &Config, line: &CommandLine) -> Result<Config, String> {
    let (mut config, defaults) = (node.clone(), Config::default());
    for directive in directives::all().filter(|it| OF_THE_NODE.contains(&it.name) && !has_option(line, it.name)) {
        directive.set_shown(&mut config, &directive.show(&defaults)).expect("a valid default");
    }
    let is_tls = node.tls.port != 0 && (node.tls.replication || node.network.port == 0);
    if is_tls && node.tls.auth_clients_user != defaults.tls.auth_clients_user {
        return Err(
            "With tls-auth-clients-user, the node's certificate could log in every client of the proxy. Give the \
                    proxy a certificate that names no user, and pass --tls-auth-clients-user off"
                .to_owned(),
        );
    }
    let node_port = if is_tls { node.tls.port } else { node.network.port };
    let port = match node.proxy.port {
        0 => node_port.checked_add(SENTINEL_PORT_OFFSET).ok_or("Set proxy-port: the node's port is above 45535")?,
        port => port,
    };
    let bus_port = match node.cluster.port {
        0 => node_port.saturating_add(newtypes::BUS_PORT_OFFSET),
        port => port,
    };
    if [node.network.port, node.tls.port, bus_port].contains(&port) {
        return Err(format!("Set another proxy-port: {port} is a port of the node"));
    }
    (config.network.port, config.tls.port) = if is_tls { (0, port) } else { (port, 0) };

    let proxy = &mut config.proxy;
    proxy.upstream_tls |= is_tls && !node.sources.names("upstream-tls");
    if proxy.upstream.is_empty() {
        proxy.upstream.push(format!("{}:{node_port}", local_host(&node.network.bind)).into_bytes());
    }
    if proxy.upstream_user.is_none() && proxy.upstream_password.is_none() {
        let mut login = node.peer_logins().next().unwrap_or_default();
        (proxy.upstream_password, proxy.upstream_user) = (login.pop(), login.pop());
    }
    Ok(config)
}

fn has_option(line: &CommandLine, name: &str) -> bool {
    let options = String::from_utf8_lossy(&line.options);
    options.lines().filter_map(|option| option.split(' ').next()).any(|given| given.eq_ignore_ascii_case(name))
}

/// Where a server with this `bind` is reached from its own host. An address with `-` may not exist.
fn local_host(bind: &[Vec<u8>]) -> String {
    let first = bind.iter().min_by_key(|address| address.starts_with(b"-")).cloned().unwrap_or_default();
    match String::from_utf8_lossy(&first).trim_start_matches('-') {
        "" | "*" | "0.0.0.0" => "127.0.0.1".to_owned(),
        "::*" | "::" => "[::1]".to_owned(),
        host if host.contains(':') => format!("[{host}]"),
        host => host.to_owned(),
    }
}
