//! The cache of scripts: what `EVALSHA` finds.
//!
//! Question: how long does a script stay? One that was loaded (`SCRIPT LOAD`), until the cache is flushed. Of those that came
//! with `EVAL`, the latest 500 used, since careless programs make a new text for each call. Loading a text that came so
//! makes it stay.
//!
//! Invariants
//! 1. A script's place is its SHA-1, and what is cached has compiled.
//! 2. A run holds its script by an `Arc`: it may be forgotten at any time.
//!
//! Costs: to find a script takes a shared lock for the time of one look-up. A use is noted only if a few others have been since,
//! so that threads which run the same few scripts write to no common place.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::RwLock;
use resp::error::{Error, script};
use sha1::{Digest, Sha1};
use std::collections::HashMap;

use crate::engine::Engine;
use crate::first_line;
use crate::flags::Flags;
use crate::habits::Habits;

/// So many scripts that came with `EVAL` are kept.
const MOST_EVALUATED: usize = 500;
/// A use is worth noting after so many others.
const WORTH_NOTING: u64 = 16;

/// A script, compiled.
pub struct Script {
    pub(crate) engine: Arc<Engine>,
    pub(crate) program: lua::Script,
    pub sha: Sha,
    /// Its text, the first line too.
    pub body: Arc<[u8]>,
    pub flags: Flags,
    pub habits: Habits,
    /// It was compiled for the image with functions that are not safe.
    is_open: bool,
}

/// The name of a script: the SHA-1 of its text.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Sha([u8; 20]);

/// Two tables, so that what has to go is looked for among few, however many are loaded. No script is in both.
#[derive(Default)]
struct Entries {
    loaded: HashMap<Sha, Arc<Script>>,
    evaluated: HashMap<Sha, Evaluated>,
}

struct Evaluated {
    script: Arc<Script>,
    /// When it was last used, in uses of all.
    used: AtomicU64,
}

/// See the head of this file.
pub struct Scripts {
    engine: Arc<Engine>,
    entries: RwLock<Entries>,
    uses: AtomicU64,
    evicted: AtomicU64,
    /// The length of all texts. It changes under the write lock of `entries`.
    source_bytes: AtomicU64,
    flushes: AtomicU64,
    is_open: AtomicBool,
}

impl Sha {
    pub fn of(body: &[u8]) -> Self {
        Sha(Sha1::digest(body).into())
    }

    /// Reads forty hexadecimal digits, in any case.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let digit = |byte: u8| match byte {
            b'0'..=b'9' => Some(byte - b'0'),
            b'a'..=b'f' => Some(byte - b'a' + 10),
            b'A'..=b'F' => Some(byte - b'A' + 10),
            _ => None,
        };
        let mut sha = [0; 20];
        if text.len() != 40 {
            return None;
        }
        for (byte, pair) in sha.iter_mut().zip(text.as_chunks::<2>().0) {
            *byte = digit(pair[0])? << 4 | digit(pair[1])?;
        }
        Some(Sha(sha))
    }

    /// Forty lower-case digits.
    pub fn text(&self) -> [u8; 40] {
        structures::number::hex(&self.0)
    }
}

impl Script {
    fn compile(engine: &Arc<Engine>, body: &[u8], is_open: bool) -> Result<Self, Error> {
        let (flags, start) = first_line::of_script(body)?;
        let program = lua::Script::compile(engine.image(is_open), &body[start..], NAME)
            .map_err(|error| script::compile_failed(&error.text(NAME)))?;
        Ok(Script {
            engine: engine.clone(),
            program,
            sha: Sha::of(body),
            body: body.into(),
            flags,
            habits: Habits::default(),
            is_open,
        })
    }

    /// The same program for a debugger.
    pub fn to_debug(&self) -> Result<Self, Error> {
        let Script { engine, body, flags, sha, is_open, .. } = self;
        let (_, start) = first_line::of_script(body)?;
        let program = lua::Script::compile_to_debug(self.image(), &body[start..], NAME)
            .map_err(|error| script::compile_failed(&error.text(NAME)))?;
        Ok(Script {
            engine: engine.clone(),
            program,
            sha: *sha,
            body: body.clone(),
            flags: *flags,
            habits: Habits::default(),
            is_open: *is_open,
        })
    }

    pub(crate) fn image(&self) -> &lua::Image {
        self.engine.image(self.is_open)
    }

    /// What it takes in memory.
    pub fn bytes(&self) -> usize {
        size_of::<Script>() - size_of::<lua::Script>() + self.program.bytes() + self.body.len()
    }
}

/// What messages call a script.
const NAME: &[u8] = b"user_script";

impl Entries {
    fn find(&self, sha: Sha) -> Option<Arc<Script>> {
        self.loaded.get(&sha).or_else(|| Some(&self.evaluated.get(&sha)?.script)).cloned()
    }

    /// A script that is known stays from now on.
    fn promote(&mut self, sha: Sha) -> Option<Arc<Script>> {
        if let Some(entry) = self.evaluated.remove(&sha) {
            self.loaded.insert(sha, entry.script);
        }
        self.loaded.get(&sha).cloned()
    }

    /// Returns the length of its text.
    fn drop_oldest(&mut self) -> usize {
        let oldest = self.evaluated.iter().min_by_key(|(_, entry)| entry.used.load(Relaxed)).map(|(sha, _)| *sha);
        oldest.and_then(|oldest| self.evaluated.remove(&oldest)).map_or(0, |entry| entry.script.body.len())
    }

    fn len(&self) -> usize {
        self.loaded.len() + self.evaluated.len()
    }
}

impl Scripts {
    pub fn new(engine: Arc<Engine>) -> Self {
        Scripts {
            engine,
            entries: RwLock::default(),
            uses: AtomicU64::new(0),
            evicted: AtomicU64::new(0),
            source_bytes: AtomicU64::new(0),
            flushes: AtomicU64::new(0),
            is_open: AtomicBool::new(false),
        }
    }

    /// The script that `EVALSHA` names.
    pub fn find(&self, sha: &[u8]) -> Option<Arc<Script>> {
        self.find_by(Sha::parse(sha)?)
    }

    /// The script of this text, if it is known.
    pub fn find_text(&self, body: &[u8]) -> Option<Arc<Script>> {
        self.find_by(Sha::of(body))
    }

    fn find_by(&self, sha: Sha) -> Option<Arc<Script>> {
        let entries = self.entries.read();
        if let Some(script) = entries.loaded.get(&sha) {
            return Some(script.clone());
        }
        let entry = entries.evaluated.get(&sha)?;
        if self.uses.load(Relaxed).saturating_sub(entry.used.load(Relaxed)) >= WORTH_NOTING {
            entry.used.store(self.next_use(), Relaxed);
        }
        Some(entry.script.clone())
    }

    /// The script that `EVAL` brings: from the cache, or compiled and put there.
    pub fn evaluate(&self, body: &[u8]) -> Result<Arc<Script>, Error> {
        match self.find_by(Sha::of(body)) {
            Some(script) => Ok(script),
            None => self.add(body, false),
        }
    }

    /// `SCRIPT LOAD`: the script stays from now on.
    pub fn load(&self, body: &[u8]) -> Result<Arc<Script>, Error> {
        if let Some(script) = self.entries.write().promote(Sha::of(body)) {
            return Ok(script);
        }
        self.add(body, true)
    }

    fn add(&self, body: &[u8], is_loaded: bool) -> Result<Arc<Script>, Error> {
        let script = Arc::new(Script::compile(&self.engine, body, self.is_open.load(Acquire))?);
        let mut entries = self.entries.write();
        // Another thread may have been faster.
        let other = match is_loaded {
            true => entries.promote(script.sha),
            false => entries.find(script.sha),
        };
        if let Some(other) = other {
            return Ok(other);
        }
        self.source_bytes.fetch_add(script.body.len() as u64, Relaxed);
        if is_loaded {
            entries.loaded.insert(script.sha, script.clone());
            return Ok(script);
        }
        if entries.evaluated.len() >= MOST_EVALUATED {
            self.source_bytes.fetch_sub(entries.drop_oldest() as u64, Relaxed);
            self.evicted.fetch_add(1, Relaxed);
            // Who remembers a script that has gone must look again.
            self.flushes.fetch_add(1, Release);
        }
        let used = AtomicU64::new(self.next_use());
        entries.evaluated.insert(script.sha, Evaluated { script: script.clone(), used });
        Ok(script)
    }

    fn next_use(&self) -> u64 {
        self.uses.fetch_add(1, Relaxed) + 1
    }

    /// Whether scripts see functions by which they can change their surroundings (`lua-enable-insecure-api`). When that changes
    /// all are forgotten.
    pub fn open(&self, is_open: bool) {
        if self.is_open.load(Relaxed) != is_open {
            self.is_open.store(is_open, Release);
            self.flush();
        }
    }

    /// Forgets all scripts. Runs under way keep theirs.
    pub fn flush(&self) {
        // Dropped after the lock is free.
        let entries = {
            let mut entries = self.entries.write();
            self.source_bytes.store(0, Relaxed);
            std::mem::take(&mut *entries)
        };
        self.flushes.fetch_add(1, Release);
        self.engine.script_json.set(lua::JsonSettings::default());
        drop(entries);
    }

    /// How often scripts were forgotten, all or the oldest: whoever remembers one by itself looks again when this changes.
    pub fn flushes(&self) -> u64 {
        self.flushes.load(Acquire)
    }

    /// How many scripts there are.
    pub fn len(&self) -> usize {
        self.entries.read().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The length of their texts, which count against `maxmemory`.
    #[inline]
    pub fn source_bytes(&self) -> u64 {
        self.source_bytes.load(Relaxed)
    }

    /// What they take in memory. O(scripts).
    pub fn bytes(&self) -> usize {
        let entries = self.entries.read();
        let evaluated = entries.evaluated.values().map(|entry| &entry.script);
        entries.loaded.values().chain(evaluated).map(|script| script.bytes() + size_of::<(Sha, Evaluated)>()).sum()
    }

    /// How many had to make room for others so far.
    pub fn evicted(&self) -> u64 {
        self.evicted.load(Relaxed)
    }
}
