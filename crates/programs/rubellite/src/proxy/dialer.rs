//! Begins upstream connections. Host names are resolved on other threads, because a resolver may take very long.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use config::Config;
use parking_lot::Mutex;
use proxy::Address;
use runtime::dial::{Names, Source};
use runtime::{Reenter, errno, log, resolve, rlimit};
use tls::{Caller, Flags};

use crate::links::Route;
use crate::server::tls::keys;

/// A name is resolved again after this time.
const NAME_VALID_MS: u64 = 1000;

#[derive(Default)]
struct Name {
    ip: Option<IpAddr>,
    /// Its new address, which takes effect when the existing connections are told to follow.
    moved_to: Option<IpAddr>,
    /// A connection has been made since it was resolved, perhaps because `ip` no longer works.
    was_dialled: bool,
    /// `None` while it is being resolved.
    resolved_at: Option<u64>,
}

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
    chooser: Names,
    names: Mutex<HashMap<(String, u16), Name>>,
}

impl Dialer {
    /// Resolves the seeds, so that the first connections need not wait.
    pub fn new(config: &Config, seeds: &[Address]) -> Result<Arc<Dialer>, String> {
        let source = config.network.bind_source_addr.as_deref();
        let (security, chooser) = (security(config)?, Names::new(source));
        let dialer = Dialer { source: Source::new(source), security, chooser, names: Mutex::default() };
        for seed in seeds {
            if let Address::Tcp { host, port } = seed {
                dialer.learn(host, *port, resolve::all(host.as_bytes()));
            }
        }
        Ok(Arc::new(dialer))
    }

    /// The token of the new connection, or why there is none.
    pub fn connect(
        self: &Arc<Self>,
        address: &Address,
        is_dedicated: bool,
        io: &mut dyn Reenter,
    ) -> Result<usize, String> {
        if is_dedicated && !rlimit::has_free(reserved_descriptors()) {
            return Err("the proxy is at its limit of open files".to_owned());
        }
        let Address::Tcp { host, port } = address else { return Err("it is not a TCP address".to_owned()) };
        let (ip, tls) = self.target(host, *port)?;
        io.connect(SocketAddr::new(ip, *port), self.source.for_target(ip), tls.as_ref()).map_err(|e| errno::text(&e))
    }

    /// For the monitor, which has to watch the address that the I/O threads use.
    pub fn route(self: &Arc<Self>, host: &str, port: u16) -> Result<Route, String> {
        let (ip, tls) = self.target(host, port)?;
        Ok(Route { source: self.source.clone(), tls: tls.map(Arc::new), address: Some(ip), rotation: 0 })
    }

    fn target(self: &Arc<Self>, host: &str, port: u16) -> Result<(IpAddr, Option<Caller>), String> {
        let ip = host.parse().ok().or_else(|| self.look_up(host, port, true)).ok_or("its name is not resolved")?;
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
    pub fn follow_names<'a>(self: &Arc<Self>, addresses: impl Iterator<Item = &'a Address>) -> Vec<Address> {
        for address in addresses {
            if let Address::Tcp { host, port } = address
                && host.parse::<IpAddr>().is_err()
            {
                self.look_up(host, *port, false);
            }
        }
        let mut moved = Vec::new();
        for ((host, port), name) in self.names.lock().iter_mut() {
            if let Some(ip) = name.moved_to.take() {
                log::notice(format!("{host} now resolves to {ip}"));
                name.ip = Some(ip);
                moved.push(Address::tcp(host, *port));
            }
        }
        moved
    }

    /// The last known address of a name.
    fn look_up(self: &Arc<Self>, host: &str, port: u16, dials: bool) -> Option<IpAddr> {
        let mut names = self.names.lock();
        let is_new = !names.contains_key(&(host.to_owned(), port));
        let name = names.entry((host.to_owned(), port)).or_default();
        name.was_dialled |= dials;
        let (ip, is_due) = (name.ip, name.resolved_at.take_if(|at| super::now() > *at + NAME_VALID_MS).is_some());
        drop(names);
        if is_new || is_due {
            let (dialer, host) = (self.clone(), host.to_owned());
            resolve::later(host.clone().into_bytes(), move |_, addresses| dialer.learn(&host, port, addresses));
        }
        ip
    }

    /// While the resolver fails, the last address stays.
    fn learn(&self, host: &str, port: u16, addresses: Vec<SocketAddr>) {
        // Choosing among several addresses costs a connection.
        let is_listed = |ip: &IpAddr| addresses.iter().any(|address| address.ip() == *ip);
        let undisturbed = |name: &Name| name.ip.filter(|_| !name.was_dialled);
        let kept = self.names.lock().get(&(host.to_owned(), port)).and_then(undisturbed).filter(is_listed);
        let chosen = kept.or_else(|| self.chooser.choose(host.as_bytes(), addresses, port));
        let mut names = self.names.lock();
        let name = names.entry((host.to_owned(), port)).or_default();
        let ip = name.ip.or(chosen);
        *name =
            Name { ip, moved_to: chosen.filter(|_| chosen != ip), was_dialled: false, resolved_at: Some(super::now()) };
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
        ..Flags::default()
    };
    let caller = Mutex::new((Caller::new(&flags).map_err(|why| format!("upstream-tls: {why}"))?, super::now()));
    Ok(Security::Anonymous(Box::new(Anonymous {
        flags,
        reload_ms: u64::from(tls.auto_reload_interval) * 1000,
        caller,
    })))
}
