//! An object store that fails, delays and loses replies.
//!
//! The archive's calls block. To delay one, its step runs on a real thread that takes turns with the simulation's, so that only one of
//! them runs at a time and the run stays deterministic.

use std::collections::BTreeMap;
use std::io::Read;
use std::ops::Range;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{Scope, ScopedJoinHandle};

use archive::{Listing, Object, Store, StoreError};
use parking_lot::Mutex;

use crate::process::host::Ended;
use crate::random::Random;
use crate::world::Micros;

/// The longest delay of a request, and of its reply.
const DELAY: Micros = 3_000_000;

pub type Objects = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

/// How many of a thousand requests meet each fault.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    pub refused: u64,
    pub unanswered: u64,
    pub delayed: u64,
    /// It concerns only uploads.
    pub full: u64,
}

/// The store as one step of one server sees it.
pub struct Access {
    objects: Objects,
    faults: Faults,
    random: Mutex<Random>,
    /// Announces a delay, and learns of its end.
    turns: Option<(Sender<Micros>, Mutex<Receiver<()>>)>,
}

impl Access {
    pub fn new(objects: &Objects, faults: Faults, random: Random) -> Self {
        Access { objects: objects.clone(), faults, random: Mutex::new(random), turns: None }
    }

    fn chance(&self, per_mille: u64) -> bool {
        self.random.lock().chance(per_mille)
    }

    /// Returns false if the server has stopped meanwhile.
    fn delay(&self) -> bool {
        let Some((delays, ends)) = self.turns.as_ref().filter(|_| self.chance(self.faults.delayed)) else {
            return true;
        };
        let delay = self.random.lock().below(DELAY);
        delays.send(delay).is_ok() && ends.lock().recv().is_ok()
    }

    fn request<T>(
        &self,
        effect: impl FnOnce(&mut BTreeMap<String, Vec<u8>>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if self.chance(self.faults.refused) {
            return Err(StoreError::Failed("refused".to_owned()));
        }
        // A request arrives even if its sender has stopped.
        let is_running = self.delay();
        let reply = effect(&mut self.objects.lock());
        if !is_running || !self.delay() {
            resume_unwind(Box::new(Ended));
        }
        if self.chance(self.faults.unanswered) { Err(StoreError::Failed("no reply".to_owned())) } else { reply }
    }
}

impl Store for Access {
    fn put(&self, key: &str, _: u64, bytes: &mut dyn Read) -> Result<(), StoreError> {
        let mut content = Vec::new();
        bytes.read_to_end(&mut content).map_err(|error| StoreError::Failed(error.to_string()))?;
        self.request(|objects| {
            if self.chance(self.faults.full) {
                return Err(StoreError::Full("quota".to_owned()));
            }
            if objects.contains_key(key) {
                return Err(StoreError::Exists);
            }
            objects.insert(key.to_owned(), content);
            Ok(())
        })
    }

    fn get(&self, key: &str, range: Range<u64>) -> Result<Vec<u8>, StoreError> {
        self.request(|objects| {
            let content = objects.get(key).ok_or(StoreError::NotFound)?;
            Ok(content.get(range.start as usize..content.len().min(range.end as usize)).unwrap_or_default().to_vec())
        })
    }

    fn list<'a>(&'a self, directory: &str, after: &str, before: &str) -> Listing<'a> {
        let listed = self.request(|objects| {
            let is_wanted = |key: &str| key.starts_with(directory) && key > after && key < before;
            let found = objects.iter().filter(|(key, _)| is_wanted(key));
            Ok(found.map(|(key, content)| Ok(Object { key: key.clone(), size: content.len() as u64 })).collect())
        });
        Box::new(listed.unwrap_or_else(|error| vec![Err(error)]).into_iter())
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.request(|objects| Ok(objects.remove(key))).map(drop)
    }
}

/// One of a server's archive threads, with its state `T`.
#[derive(Default)]
pub struct Task<'t, T> {
    state: T,
    delayed: Option<Delayed<'t, T>>,
}

struct Delayed<'t, T> {
    until: Micros,
    thread: ScopedJoinHandle<'t, T>,
    delays: Receiver<Micros>,
    ends: Sender<()>,
}

impl<'t, T: Default + Send + 't> Task<'t, T> {
    /// Continues the delayed step if its time has come, or else begins this one.
    pub fn turn(
        &mut self,
        scope: &'t Scope<'t, '_>,
        now: Micros,
        mut access: Access,
        step: impl FnOnce(&mut T, &dyn Store) + Send + 't,
    ) {
        let running = if let Some(delayed) = self.delayed.take_if(|delayed| delayed.until <= now) {
            delayed.ends.send(()).expect("the thread waits");
            delayed
        } else if self.delayed.is_some() {
            return;
        } else if access.faults.delayed == 0 {
            return step(&mut self.state, &access);
        } else {
            let ((announce, delays), (ends, wait)) = (mpsc::channel(), mpsc::channel());
            access.turns = Some((announce, Mutex::new(wait)));
            let mut state = std::mem::take(&mut self.state);
            let thread = scope.spawn(move || {
                step(&mut state, &access);
                state
            });
            Delayed { until: now, thread, delays, ends }
        };
        match running.delays.recv() {
            Ok(delay) => self.delayed = Some(Delayed { until: now + delay, ..running }),
            Err(_) => self.state = running.thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
        }
    }
}

impl<T> Drop for Task<'_, T> {
    fn drop(&mut self) {
        if let Some(Delayed { thread, ends, .. }) = self.delayed.take() {
            drop(ends);
            let _ = thread.join();
        }
    }
}
