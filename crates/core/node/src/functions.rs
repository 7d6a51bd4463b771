//! Libraries of functions as data: what files, replicas and payloads carry. Running them is `script`'s.
//!
//! ```text
//!   RDB record ─┐                       ┌─► snapshots, full syncs, bases of the append-only file
//!   stream ─────┼─► compiled, or carried ┤
//!   payload ────┘                       └─► FUNCTION DUMP, LIST; FCALL, if it was compiled
//! ```
//!
//! A library is its code, whose first line tells its engine and its name. What a client brings has to compile. What a file or a
//! primary has may come from an engine that is not here: it is carried as it came, so that no data are lost, and the log says that
//! its functions cannot be called.
//!
//! Invariant: the libraries change inside a global operation, which a snapshot's cut is as well, so a file has those of its cut.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use platform::{LogLevel, Platform};
use rdb::Acceptance;
use rdb::functions::Refused;
use resp::error::{self, Error, script as text};
use resp::{Args, Reply};
use script::{Ended, Engine, Host, Libraries, Library, Present};

/// A client's library that takes longer than this to load is refused. Its body runs twice; Valkey allows 500 ms for one run.
const LOAD_NANOS: u64 = 1_000_000_000;

/// The function libraries of a server.
pub struct Functions {
    /// Those that can be called.
    pub libraries: Libraries,
    /// The others, by name.
    carried: Mutex<BTreeMap<Vec<u8>, Arc<[u8]>>>,
    platform: Platform,
}

impl Functions {
    /// No library yet.
    pub fn new(engine: Arc<Engine>, platform: Platform) -> Self {
        Functions { libraries: Libraries::new(engine), carried: Mutex::default(), platform }
    }

    /// FUNCTION LOAD: takes a library that compiles, and answers its name. `obeys`: it comes from where it has been loaded before.
    pub fn load(&self, code: &[u8], replace: bool, obeys: bool) -> Result<Vec<u8>, Error> {
        let name = self.libraries.load(code, replace, &mut Loading::new(&self.platform, obeys))?;
        self.carried.lock().remove(&name);
        Ok(name)
    }

    /// Takes a library of a file or of a full sync: if it does not compile, it is carried.
    pub fn adopt(&self, code: &[u8], replace: bool) -> Result<(), Error> {
        match self.load(code, replace, true) {
            Ok(_) => Ok(()),
            Err(e) => {
                let name = Library::name_in(code)?;
                let is_here = |name: &Vec<u8>| self.libraries.list(None).iter().any(|library| library.name == *name);
                if !replace && (is_here(&name) || self.carried.lock().contains_key(&name)) {
                    return Err(e);
                }
                let line = log_text::snapshot::carried_function(&name.escape_ascii().to_string(), &e.to_string());
                self.platform.host.log(LogLevel::Warning, &line);
                self.libraries.delete(&name);
                self.carried.lock().insert(name, code.into());
                Ok(())
            }
        }
    }

    /// FUNCTION RESTORE: takes what FUNCTION DUMP has made.
    pub fn restore(&self, payload: &[u8], acceptance: Acceptance, present: Present, obeys: bool) -> Result<(), Error> {
        let codes = rdb::functions::read(payload, acceptance, true).map_err(|refused| match refused {
            Refused::Seal => error::keys::DUMP_VERSION,
            Refused::CutOff => text::RESTORE_FAILED,
            Refused::PreRelease => text::RESTORE_PRE_GA,
            Refused::NoFunction => text::RESTORE_NOT_FUNCTION,
        })?;
        self.libraries.take(&codes, present, &mut Loading::new(&self.platform, obeys))?;
        if present == Present::Flush {
            self.carried.lock().clear();
        }
        Ok(())
    }

    /// Forgets a library; false if there is none of that name.
    pub fn delete(&self, name: &[u8]) -> bool {
        self.libraries.delete(name) || self.carried.lock().remove(name).is_some()
    }

    /// Forgets all libraries.
    pub fn flush(&self) {
        self.libraries.flush();
        self.carried.lock().clear();
    }

    /// What files are to hold.
    pub fn codes(&self) -> Vec<Arc<[u8]>> {
        let mut codes = self.libraries.codes();
        codes.extend(self.carried.lock().values().cloned());
        codes
    }

    /// The number of those codes, and their bytes.
    pub fn code_size(&self) -> (usize, usize) {
        let (count, bytes) = (self.libraries.counts().0, self.libraries.code_bytes());
        self.carried.lock().values().fold((count, bytes), |(count, bytes), code| (count + 1, bytes + code.len()))
    }

    /// Name and code of those that cannot be called.
    pub fn carried(&self) -> Vec<(Vec<u8>, Arc<[u8]>)> {
        self.carried.lock().iter().map(|(name, code)| (name.clone(), code.clone())).collect()
    }
}

/// The surroundings of a library that is being loaded: it can write to the log, and has so much time.
struct Loading<'s> {
    platform: &'s Platform,
    until: u64,
}

impl<'s> Loading<'s> {
    fn new(platform: &'s Platform, obeys: bool) -> Self {
        let until = if obeys { u64::MAX } else { platform.clock.nanos().saturating_add(LOAD_NANOS) };
        Loading { platform, until }
    }
}

impl Host for Loading<'_> {
    fn call(&mut self, _: Args<'_>, _: &mut Reply) -> Result<(), Ended> {
        Err(Ended)
    }

    fn may_run(&mut self, _: Args<'_>) -> Option<bool> {
        None
    }

    fn log(&mut self, level: LogLevel, text: &[u8]) {
        self.platform.host.log(level, &String::from_utf8_lossy(text));
    }

    fn log_effects(&mut self, _: bool) {}

    fn go_on(&mut self) -> Result<(), Ended> {
        (self.platform.clock.nanos() < self.until).ok_or(Ended)
    }
}
