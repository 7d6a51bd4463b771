//! Begins upstream connections. Host names are resolved on other threads, because a resolver may take very long.

use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use config::Config;
use parking_lot::Mutex;
use proxy::Address;
use runtime::dial::{Names, Source};
use runtime::{Reenter, errno, log, rlimit};
use tls::{Caller, Flags};

use crate::links::Route;
use crate::server::tls::keys;

enum Security {
    Plain,
    /// The proxy's own certificate, which may be reloaded.
    Mutual,
    Anonymous(Box<Anonymous>),
}

/// TLS without `tls-cert-file`, which the server's certificate store requires.
struct Anonymous {
    flags: Flags,
    /// `tls-auto-reload-interval`
    reload_ms: u64,
    /// With the time at which the files were read.
    caller: Mutex<(Caller, u64)>,
}

/// The descriptors that clients and their own upstream connections leave for the shared ones and the monitor.
pub fn reserved_descriptors() -> u64 {
    (rlimit::open_files() / 8).min(1024)
}

pub struct Dialer {
    source: Source,
    security: Security,
    names: Arc<Names>,
}

impl Dialer {
    /// Resolves the seeds, so that the first connections need not wait.
    pub fn new(config: &Config, seeds: &[Address]) -> Result<Arc<Dialer>, String> {
        let source = config.network.bind_source_addr.as_deref();
        let (security, names) = (security(config)?, Arc::new(Names::new(source)));
        for seed in seeds {
            if let Address::Tcp { host, port } = seed {
                names.resolve(host, *port);
            }
        }
        Ok(Arc::new(Dialer { source: Source::new(source), security, names }))
    }

    /// The token of the new connection, or why there is none.
    pub fn connect(&self, address: &Address, is_dedicated: bool, io: &mut dyn Reenter) -> Result<usize, String> {
        if is_dedicated && !rlimit::has_free(reserved_descriptors()) {
            return Err("the proxy is at its limit of open files".to_owned());
        }
        let Address::Tcp { host, port } = address else { return Err("it is not a TCP address".to_owned()) };
        let (ip, tls) = self.target(host, *port)?;
        io.connect(SocketAddr::new(ip, *port), self.source.for_target(ip), tls.as_ref()).map_err(|e| errno::text(&e))
    }

    /// For the monitor, which has to watch the address that the I/O threads use.
    pub fn route(&self, host: &str, port: u16) -> Result<Route, String> {
        let (ip, tls) = self.target(host, port)?;
        Ok(Route { source: self.source.clone(), tls: tls.map(Arc::new), address: Some(ip), rotation: 0 })
    }

    fn target(&self, host: &str, port: u16) -> Result<(IpAddr, Option<Caller>), String> {
        let ip = self.names.for_connection(host, port).ok_or("its name is not resolved")?;
        let tls = match &self.security {
            Security::Plain => None,
            Security::Mutual => Some(keys().for_links().ok_or("TLS is not configured")?.for_host(host)),
            Security::Anonymous(tls) => Some(tls.caller.lock().0.for_host(host)),
        };
        Ok((ip, tls))
    }

    /// Reads the files again if that is due. If they are invalid, the old certificates stay.
    pub fn reload_certificates(&self) {
        let Security::Anonymous(tls) = &self.security else { return };
        let (old, read_at) = tls.caller.lock().clone();
        if tls.reload_ms > 0 && super::now() >= read_at + tls.reload_ms {
            let new = Caller::new(&tls.flags).inspect_err(|why| log::warning(format!("TLS reload failed: {why}")));
            *tls.caller.lock() = (new.unwrap_or(old), super::now());
        }
    }

    /// Keeps the names in these addresses resolved. Returns the addresses that lead elsewhere from now on.
    pub fn follow_names<'a>(&self, addresses: impl Iterator<Item = &'a Address>) -> Vec<Address> {
        for address in addresses {
            if let Address::Tcp { host, port } = address {
                self.names.refresh(host, *port);
            }
        }
        let mut moved = Vec::new();
        for (host, port, ip) in self.names.take_moves() {
            log::notice(format!("{host} now resolves to {ip}"));
            moved.push(Address::tcp(&host, port));
        }
        moved
    }
}

fn security(config: &Config) -> Result<Security, String> {
    let tls = &config.tls;
    if !config.proxy.upstream_tls {
        return Ok(Security::Plain);
    }
    if tls.ca_cert_file.is_none() && tls.ca_cert_dir.is_none() {
        return Err("upstream-tls needs tls-ca-cert-file or tls-ca-cert-dir".to_owned());
    }
    if tls.cert_file.is_some() {
        return Ok(Security::Mutual);
    }
    let path = |text: &Option<Vec<u8>>| text.as_deref().map(|text| std::ffi::OsStr::from_bytes(text).into());
    let flags = Flags {
        ca_file: path(&tls.ca_cert_file),
        ca_folder: path(&tls.ca_cert_dir),
        cert_file: path(&tls.client_cert_file),
        key_file: path(&tls.client_key_file),
        is_link: true,
        ..Flags::default()
    };
    let caller = Mutex::new((Caller::new(&flags).map_err(|why| format!("upstream-tls: {why}"))?, super::now()));
    Ok(Security::Anonymous(Box::new(Anonymous {
        flags,
        reload_ms: u64::from(tls.auto_reload_interval) * 1000,
        caller,
    })))
}
