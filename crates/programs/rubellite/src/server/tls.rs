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

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use config::directives::tls::AuthClients;
use config::{Config, Reason, reason};
use parking_lot::{Condvar, Mutex};
use runtime::{clock, log};
use tls::{Caller, Credentials, Current, Lifetimes, Proof, ServerConfig, Settings, Validity};

/// How often certificates are looked at that will expire, and how long before their end the log begins to say so.
const LOOK: Duration = Duration::from_secs(3600);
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
    present: Mutex<Option<Present>>,
    changed: Condvar,
}

/// What the credentials were made of.
struct Present {
    wanted: Wanted,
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
        Some(Wanted { settings, proof, replication: tls.replication, cluster: tls.cluster, reload })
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

    fn read(&self) -> Result<Credentials, String> {
        Credentials::read(&self.settings, self.proof, self.replication || self.cluster)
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
        let credentials = wanted.read().map_err(|why| {
            log::warning(&why);
            // A reply is one line, whatever a path or a certificate's subject contains.
            Reason::new(format!("{} {}", reason::CANNOT_SET_TLS, why.replace(char::is_control, " ")))
        })?;
        credentials.warnings.iter().for_each(log::warning);
        self.take(Some(&credentials), wanted.replication, wanted.cluster);
        if present.is_none() {
            self.watch();
        }
        *present = Some(Present { wanted, files, looked: Instant::now(), told: None });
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

    /// How long the certificates are valid: ours, the one that we show where we call, and the first of the authorities.
    pub fn lifetimes(&self) -> [Option<(String, i64)>; 3] {
        let Some(lifetimes) = self.lifetimes.get() else { return Default::default() };
        let Lifetimes { server, client, authority } = &*lifetimes;
        [server, client, authority].map(|one| one.as_ref().map(|Validity { serial, until }| (serial.clone(), *until)))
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
            let mut pause = LOOK;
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
            return;
        }
        log::notice("TLS materials changed, reloading in background");
        match present.wanted.read() {
            Ok(credentials) => {
                self.take(Some(&credentials), present.wanted.replication, present.wanted.cluster);
                (present.files, present.told) = (files, None);
                log::notice("TLS materials reloaded successfully");
            }
            Err(why) => {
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
        for (name, lifetime) in names.into_iter().zip(self.lifetimes()) {
            let Some((serial, until)) = lifetime else { continue };
            let left = until - clock::unix_ms() / 1000;
            let when = match left / DAY {
                _ if left <= 0 => "has expired".to_owned(),
                0 => "expires within a day".to_owned(),
                days if days < WARNING_DAYS => format!("expires in {days} days"),
                _ => continue,
            };
            has_told = true;
            log::warning(format!("A certificate {when}: {name} (serial number {serial})"));
        }
        has_told
    }
}
