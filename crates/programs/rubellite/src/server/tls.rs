//! The certificates of this process: read, exchanged, and watched.
//!
//! ```text
//!   tls-* directives ──► read ──► credentials ─┬─► clients       (acceptor)
//!   files that change ────┘                    ├─► cluster bus   (acceptor)
//!                                              └─► calls         (replica, Sentinel, bus, MIGRATE)
//! ```
//!
//! Whoever begins a connection takes the credentials of that moment; those that stand keep theirs. So an exchange ends no
//! connection. There is one set for a process, as there is one configuration.
//!
//! Open links would hide new credentials that other nodes reject, until a node restarts. So those never replace working ones.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use config::directives::tls::AuthClients;
use config::{Config, Reason, reason};
use parking_lot::{Condvar, Mutex};
use platform::sockets::Certificates;
use runtime::{clock, log};
use tls::{Caller, Credentials, Current, Lifetimes, Proof, ServerConfig, Settings, Validity};

/// The longest time between two checks for expiry.
const LOOK: Duration = Duration::from_secs(3600);
/// The log warns in the last tenth of a certificate's lifetime, but for no longer than this.
const WARNING_DAYS: i64 = 30;
const DAY: i64 = 86_400;

/// See the head of this file.
#[derive(Default)]
pub struct Keys {
    /// How hands are shaken with clients, and with other nodes of the cluster.
    pub clients: Arc<Current<ServerConfig>>,
    pub nodes: Arc<Current<ServerConfig>>,
    itself: Current<Caller>,
    links: Current<Caller>,
    bus: Current<Caller>,
    lifetimes: Current<Lifetimes>,
    /// Why the changed files were not loaded.
    reload_error: Current<String>,
    present: Mutex<Option<Present>>,
    changed: Condvar,
}

/// What the credentials were made of.
struct Present {
    wanted: Wanted,
    credentials: Credentials,
    files: Vec<State>,
    /// When the files were looked at.
    looked: Instant,
    /// When the log has last told of certificates that expire.
    told: Option<Instant>,
}

/// The directives.
#[derive(Clone)]
struct Wanted {
    settings: Settings,
    proof: Proof,
    replication: bool,
    cluster: bool,
    /// Other nodes verify these certificates.
    has_peers: bool,
    reload: Duration,
}

/// What the system says of a file: its path, time of change, number and size.
type State = (PathBuf, i64, i64, u64, u64);

/// The keys of this process.
pub fn keys() -> &'static Keys {
    static KEYS: OnceLock<Keys> = OnceLock::new();
    KEYS.get_or_init(Keys::default)
}

impl Wanted {
    /// `None`: nothing speaks TLS.
    fn of(config: &Config) -> Option<Self> {
        let tls = &config.tls;
        if tls.port == 0 && !tls.replication && !tls.cluster {
            return None;
        }
        let path = |text: &Option<Vec<u8>>| text.as_deref().map(|text| PathBuf::from(OsStr::from_bytes(text)));
        let text = |text: &Option<Vec<u8>>| text.as_deref().map(|text| String::from_utf8_lossy(text).into_owned());
        let lifetime = Duration::from_secs(u64::from(tls.session_cache_timeout));
        // To OpenSSL a cache of the size 0 is one without a limit.
        let most = if tls.session_cache_size == 0 { usize::MAX } else { tls.session_cache_size as usize };
        let settings = Settings {
            cert_file: path(&tls.cert_file),
            key_file: path(&tls.key_file),
            key_phrase: tls.key_file_pass.clone(),
            client_cert_file: path(&tls.client_cert_file),
            client_key_file: path(&tls.client_key_file),
            client_key_phrase: tls.client_key_file_pass.clone(),
            ca_file: path(&tls.ca_cert_file),
            ca_folder: path(&tls.ca_cert_dir),
            protocols: text(&tls.protocols),
            ciphers: text(&tls.ciphers),
            ciphersuites: text(&tls.ciphersuites),
            prefers_own_order: tls.prefer_server_ciphers,
            resumption: tls.session_caching.then_some((most, lifetime)),
        };
        let proof = match tls.auth_clients {
            AuthClients::No => Proof::None,
            AuthClients::Yes => Proof::Required,
            AuthClients::Optional => Proof::Optional,
        };
        let reload = Duration::from_secs(u64::from(tls.auto_reload_interval));
        // A proxy uses the credentials for replication to reach its servers, which never call it.
        let has_peers = tls.cluster || tls.replication && !config.proxy.upstream_tls;
        Some(Wanted { settings, proof, replication: tls.replication, cluster: tls.cluster, has_peers, reload })
    }

    /// The state of all files, those in the folder of authorities included.
    fn files(&self) -> Vec<State> {
        let s = &self.settings;
        let named = [&s.cert_file, &s.key_file, &s.client_cert_file, &s.client_key_file, &s.ca_file, &s.ca_folder];
        let mut paths: Vec<PathBuf> = named.into_iter().flatten().cloned().collect();
        let inside = s.ca_folder.iter().flat_map(std::fs::read_dir).flatten().flatten().map(|entry| entry.path());
        paths.extend(inside);
        paths.sort();
        let state = |path: PathBuf| {
            let file = std::fs::metadata(&path).ok()?;
            Some((path, file.mtime(), file.mtime_nsec(), file.ino(), file.len()))
        };
        paths.into_iter().filter_map(state).collect()
    }

    /// The credentials that are to replace the `present` ones. The error is one line, whatever a path or a subject contains.
    fn read(&self, present: Option<&Present>) -> Result<Credentials, String> {
        let read = Credentials::read(&self.settings, self.proof, self.replication || self.cluster);
        let mut credentials = read.map_err(|why| why.replace(char::is_control, " "))?;
        match self.rejection(&credentials) {
            Some(why) if present.is_some_and(Present::is_accepted) => return Err(why),
            // The present ones are no better, or the other nodes trust other CAs than this one.
            why => credentials.warnings.extend(why),
        }
        credentials.warnings.iter().for_each(log::warning);
        Ok(credentials)
    }

    /// Why a node with the same files would reject these credentials.
    fn rejection(&self, credentials: &Credentials) -> Option<String> {
        let error = self.has_peers.then(|| credentials.call_itself(self.cluster))?.err()?;
        Some(format!("A node with the same CA would reject {}, and report: {error}", self.certificates()))
    }

    /// Names the files of its own certificates.
    fn certificates(&self) -> String {
        let files = [&self.settings.cert_file, &self.settings.client_cert_file].into_iter().flatten();
        let files = Vec::from_iter(files.map(|path| path.display().to_string().replace(char::is_control, " ")));
        format!("the certificate {}", files.join(" or "))
    }
}

impl Present {
    fn is_accepted(&self) -> bool {
        self.wanted.has_peers && self.wanted.rejection(&self.credentials).is_none()
    }
}

impl Keys {
    /// Reads what the configuration names, and lets it take effect. After an error, which the log tells, all stays as it was.
    pub fn configure(&self, config: &Config) -> Result<(), Reason> {
        let mut present = self.present.lock();
        let Some(wanted) = Wanted::of(config) else {
            *present = None;
            self.take(None, false, false);
            return Ok(());
        };
        let files = wanted.files();
        let credentials = wanted.read(present.as_ref()).map_err(|why| {
            log::warning(&why);
            Reason::new(format!("{} {why}", reason::CANNOT_SET_TLS))
        })?;
        self.take(Some(&credentials), wanted.replication, wanted.cluster);
        if present.is_none() {
            self.watch();
        }
        *present = Some(Present { wanted, credentials, files, looked: Instant::now(), told: None });
        self.changed.notify_all();
        Ok(())
    }

    /// Whether there are credentials.
    pub fn are_there(&self) -> bool {
        self.present.lock().is_some()
    }

    fn take(&self, credentials: Option<&Credentials>, replication: bool, cluster: bool) {
        self.clients.set(credentials.map(|c| c.clients.clone()));
        self.nodes.set(credentials.and_then(|c| c.servers.clone()).filter(|_| cluster));
        let caller = credentials.map(|c| Arc::new(Caller::from(c)));
        self.itself.set(caller.clone());
        self.links.set(caller.clone().filter(|_| replication));
        self.bus.set(caller.filter(|_| cluster));
        self.lifetimes.set(credentials.map(|c| Arc::new(c.validity.clone())));
        self.reload_error.set(None);
    }

    /// How this process is called by itself.
    pub fn for_itself(&self) -> Option<Arc<Caller>> {
        self.itself.get()
    }

    /// How primaries and replicas are called; `None`: plainly.
    pub fn for_links(&self) -> Option<Arc<Caller>> {
        self.links.get()
    }

    /// How other nodes of the cluster are called; `None`: plainly.
    pub fn for_bus(&self) -> Option<Arc<Caller>> {
        self.bus.get()
    }

    /// The CAs, in DER, if they accept this server's own certificates. Other nodes presumably trust the same.
    pub fn shared_authorities(&self) -> Vec<Vec<u8>> {
        let present = self.present.lock();
        present.as_ref().filter(|it| it.is_accepted()).map_or_default(|it| it.credentials.authorities())
    }

    /// Why a node with the same files would reject this server's certificates, or else one that trusts `authorities`.
    pub fn rejection(&self, authorities: Option<&[Vec<u8>]>) -> Option<String> {
        let present = self.present.lock();
        let Present { wanted, credentials, .. } = present.as_ref().filter(|it| it.wanted.has_peers)?;
        wanted.rejection(credentials).or_else(|| {
            let error = credentials.call_itself_trusting(authorities?).err()?;
            let (what, remedy) = (wanted.certificates(), "First add its CA to tls-ca-cert-file on every node");
            Some(format!("A node with the present CA would reject {what}, and report: {error}. {remedy}"))
        })
    }

    /// For `INFO`.
    pub fn report(&self) -> Certificates {
        let in_use = self.lifetimes().map(|it| it.map(|it| (it.serial, it.since..it.until)));
        Certificates { in_use, reload_error: self.reload_error.get().as_deref().cloned() }
    }

    fn lifetimes(&self) -> [Option<Validity>; 3] {
        let Lifetimes { server, client, authority } = self.lifetimes.get().as_deref().cloned().unwrap_or_default();
        [server, client, authority]
    }

    /// Starts the thread that looks at files and at the calendar, once.
    fn watch(&self) {
        static THREAD: OnceLock<bool> = OnceLock::new();
        THREAD.get_or_init(|| {
            let thread = std::thread::Builder::new().name("certificates".to_owned()).stack_size(512 * 1024);
            let started = thread.spawn(|| keys().look_after());
            if let Err(error) = &started {
                log::warning(format!("Certificates are not watched: {error}"));
            }
            started.is_ok()
        });
    }

    fn look_after(&self) {
        let mut present = self.present.lock();
        loop {
            let shortest = self.lifetimes().iter().flatten().map(Validity::lifetime).min().unwrap_or(i64::MAX);
            let mut pause = LOOK.min(Duration::from_secs((shortest / 100).max(1) as u64));
            if let Some(now) = &mut *present {
                if now.told.is_none_or(|told| told.elapsed().as_secs() as i64 >= DAY)
                    && self.tell_of_the_end(&now.wanted)
                {
                    now.told = Some(Instant::now());
                }
                let reload = now.wanted.reload;
                if !reload.is_zero() {
                    if now.looked.elapsed() >= reload {
                        self.reload(now);
                    }
                    pause = pause.min(reload.saturating_sub(now.looked.elapsed()));
                }
            }
            self.changed.wait_for(&mut present, pause);
        }
    }

    /// Reads the files again if one has changed. What cannot be read is tried again the next time: perhaps only one half of a
    /// pair has been written yet.
    fn reload(&self, present: &mut Present) {
        present.looked = Instant::now();
        let files = present.wanted.files();
        if files == present.files {
            log::debug("TLS reload skipped: materials unchanged");
            return self.reload_error.set(None);
        }
        let last_error = self.reload_error.get();
        if last_error.is_none() {
            log::notice("TLS materials changed, reloading in background");
        }
        match present.wanted.read(Some(present)) {
            Ok(credentials) => {
                self.take(Some(&credentials), present.wanted.replication, present.wanted.cluster);
                (present.credentials, present.files, present.told) = (credentials, files, None);
                log::notice("TLS materials reloaded successfully");
            }
            Err(why) if last_error.as_deref() == Some(&why) => {}
            Err(why) => {
                self.reload_error.set(Some(Arc::new(why.clone())));
                log::warning(why);
                log::warning("Background TLS reload failed");
            }
        }
    }

    /// Says which certificates have ended or soon will; whether there was one.
    fn tell_of_the_end(&self, wanted: &Wanted) -> bool {
        let s = &wanted.settings;
        let shown = |path: &Option<PathBuf>| path.as_deref().unwrap_or(Path::new("")).display().to_string();
        let authority = if s.ca_file.is_some() { &s.ca_file } else { &s.ca_folder };
        let names = [shown(&s.cert_file), shown(&s.client_cert_file), shown(authority)];
        let mut has_told = false;
        for (name, validity) in names.into_iter().zip(self.lifetimes()) {
            let Some(validity) = validity else { continue };
            let Some(when) = expiry(&validity, clock::unix_ms() / 1000) else { continue };
            has_told = true;
            log::warning(format!("A certificate {when}: {name} (serial number {})", validity.serial));
        }
        has_told
    }
}

/// What the log says of a certificate that is near its end, or beyond it.
fn expiry(validity: &Validity, now: i64) -> Option<String> {
    match validity.until - now {
        ..=0 => Some("has expired".to_owned()),
        left if left >= (validity.lifetime() / 10).min(WARNING_DAYS * DAY) => None,
        1..DAY => Some("expires within a day".to_owned()),
        left => Some(format!("expires in {} days", left / DAY)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_warns_in_the_last_tenth_of_a_lifetime() {
        for (lifetime, left, expect) in [
            (6 * DAY, 6 * DAY, None),
            (6 * DAY, DAY / 2, Some("expires within a day")),
            (3600, 400, None),
            (3600, 0, Some("has expired")),
            (90 * DAY, 10 * DAY, None),
            (90 * DAY, 8 * DAY, Some("expires in 8 days")),
            (3650 * DAY, 31 * DAY, None),
            (3650 * DAY, 29 * DAY, Some("expires in 29 days")),
        ] {
            let validity = Validity { until: lifetime, ..Validity::default() };
            assert_eq!(expiry(&validity, lifetime - left).as_deref(), expect, "{left} of {lifetime}");
        }
    }
}
