//! What event loops ask of the AOF, without waiting for its lock or for the disk.
//!
//! An order is queued, with its journal offset if it has one, and carried out by the next thread that locks the files. That thread
//! reads the journal's end together with the queue and writes no further, so it never passes the offset of an order it has not seen.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::Config;
use journal::ReplOffset;
use parking_lot::FairMutexGuard;
use platform::disk::{self, Making};
use platform::{event_loop, replication_id};

use super::writer::{Start, Writer, place};
use super::{Aof, AofError, Offline, State, read_manifest};

pub(super) enum Order {
    Begin(Start, Arc<Config>),
    Finish(ReplOffset, Arc<Config>),
    Restart(Start),
    Rewrite(Start, Arc<Config>),
    RecordPosition,
    Diverge,
    BaseDiverges,
    Collect,
}

impl Order {
    /// Whether the AOF has no base after it.
    pub(super) fn needs_base(&self) -> bool {
        matches!(self, Order::Begin(..) | Order::Restart(_))
    }
}

impl Aof {
    /// Checks that [`Aof::begin`] or [`Aof::begin_rewrite`] can succeed. It waits for the disk.
    pub fn check_directory(&self, config: &Config) -> Result<(), AofError> {
        let (dir, names) = place(&*self.platform.disk, config)?;
        if self.is_on() {
            return Ok(());
        }
        let mut manifest = read_manifest(&self.platform, &dir, &names)?.unwrap_or_default();
        let path = dir.join(disk::path(&manifest.add_increment(&names, None).name));
        self.platform.disk.create(&path, Making::default()).map(drop).map_err(|e| AofError::OpenIncrement(path, e))
    }

    /// Turns the AOF on. Earlier files stay in force until the rewrite that must follow has ended. Needs the global lock.
    pub fn begin(&self, config: &Config) {
        self.journal.wake(replication_id(&*self.platform.host));
        self.health.lock().home.clone_from(&config.general.dir);
        self.lineage.lock().unchanged = None;
        self.lineage.lock().commanded_by = Some(::aof::lineage::AofLineage::owner(&config.snapshot.dbfilename));
        self.post(Order::Begin(Start::at_end(&self.journal), Arc::new(config.clone())));
        self.on.store(true, Ordering::Release);
    }

    /// Turns it off. The journal so far is still written and fsynced; if that fails, connections with held replies are closed.
    /// Needs the global lock.
    pub fn finish(&self, config: &Config) {
        self.finishing.fetch_add(1, Ordering::SeqCst);
        self.on.store(false, Ordering::Release);
        self.post(Order::Finish(self.journal.end(), Arc::new(config.clone())));
    }

    /// Whether the last fsync of [`Aof::finish`] is outstanding.
    pub fn is_finishing(&self) -> bool {
        self.finishing.load(Ordering::SeqCst) > 0
    }

    /// The data were replaced. Until there is a new base, the manifest names the old files. Needs the global lock.
    pub fn restart(&self) {
        self.post(Order::Restart(Start::at_end(&self.journal)));
    }

    /// Like [`Aof::restart`], with the restart of the journal. A flush between the two would look for the old history in the
    /// new journal, and take its absence for a loss. It waits for the disk.
    pub fn restart_with(&self, restart_journal: impl FnOnce()) {
        let _no_flush = self.is_on().then(|| self.lock());
        restart_journal();
        if self.is_on() {
            self.restart();
        }
    }

    /// A rewrite starts at the journal's end, and so does a new increment. Returns where the new base is to be written. Needs the
    /// global lock.
    pub fn begin_rewrite(&self, config: &Config) -> PathBuf {
        self.post(Order::Rewrite(Start::at_end(&self.journal), Arc::new(config.clone())));
        if self.is_on() {
            // The next increment is read on its own, so its first record selects its database.
            self.journal.reset_db();
        }
        let dir = disk::path(&config.general.dir).join(disk::path(&config.aof.appenddirname));
        dir.join(format!("temp-rewriteaof-bg-{}.aof", self.platform.host.process().pid))
    }

    /// Another server knows the current replication ID: it is recorded before the next write, and with every write from then on.
    pub fn record_position(&self) {
        self.replicates.store(true, Ordering::Relaxed);
        if self.is_on() {
            self.post(Order::RecordPosition);
        }
    }

    /// The data have changed in a way that the journal does not show. No position is recorded until a later rewrite ends.
    pub fn diverge(&self) {
        self.post(Order::Diverge);
    }

    /// The base of the rewrite in progress is not what the replication stream gives: no position is recorded once it is in force.
    pub fn base_diverges(&self) {
        self.post(Order::BaseDiverges);
    }

    /// Removes the files that are no longer needed (`aof-disable-auto-gc` was turned off).
    pub fn collect(&self) {
        self.post(Order::Collect);
    }

    /// Carries out the orders so far. It waits for the disk.
    pub fn catch_up(&self) {
        drop(self.lock());
    }

    fn post(&self, order: Order) {
        let mut orders = self.orders.lock();
        self.incomplete.fetch_or(order.needs_base(), Ordering::AcqRel);
        orders.push_back(order);
        drop(orders);
        self.requests.add(0);
    }

    /// Locks the files, after carrying out the orders.
    #[track_caller]
    pub(super) fn lock(&self) -> FairMutexGuard<'_, Option<State>> {
        event_loop::assert_may_block("the lock of the AOF");
        let mut state = self.state.lock();
        loop {
            let mut orders = self.orders.lock();
            let Some(order) = orders.pop_front() else {
                if let Some(state) = &mut *state {
                    state.limit = super::unfenced(&self.journal, &self.state_files, self.journal.end());
                }
                return state;
            };
            drop(orders);
            let Err(error) = self.carry_out(&mut state, &order) else { continue };
            if !matches!(order, Order::Begin(..)) {
                self.platform.warning(error.to_string());
                continue;
            }
            // Like a failed write, this is retried until it succeeds or the AOF is turned off.
            self.set_fault(Some(error));
            let mut orders = self.orders.lock();
            match orders.iter().position(|order| matches!(order, Order::Finish(..))) {
                Some(finish) => drop(orders.drain(..finish)),
                None => {
                    orders.push_front(order);
                    return state;
                }
            }
        }
    }

    fn carry_out(&self, slot: &mut Option<State>, order: &Order) -> Result<(), AofError> {
        match (order, slot.as_mut()) {
            (Order::Begin(start, config), _) => {
                let (dir, names) = place(&*self.platform.disk, config)?;
                let manifest = read_manifest(&self.platform, &dir, &names)?.unwrap_or_default();
                *slot = Some(self.state_of(self.writer(config, manifest, true, start.at)?));
            }
            (Order::Finish(end, config), _) => {
                let result = slot.take().map_or(Ok(()), |state| self.close(state, *end, config));
                self.index.lock().0.clear();
                if result.is_err() {
                    self.journal.abandon_waits();
                }
                self.set_fault(None);
                self.finishing.fetch_sub(1, Ordering::SeqCst);
                [&self.journal.written, &self.journal.fsynced].iter().for_each(|level| level.wake_all());
                result?;
            }
            (Order::Rewrite(start, config), state) => self.cut(state, start.at, config)?,
            (_, None) => {}
            (Order::Restart(start), Some(state)) => {
                self.abandon_next(state);
                self.set_fault(None);
                // A flush that ended after the journal's restart has raised them to an offset of the old history.
                let levels = [&self.journal.written, &self.journal.fsynced];
                levels.iter().filter(|level| level.get() > start.at).for_each(|level| level.reset(start.at));
                state.log.restart(&self.journal, &*self.platform.disk, start.at)?;
            }
            (Order::RecordPosition, Some(state)) => {
                let before = state.log.appended;
                state.logs().for_each(|log| log.share(&self.journal));
                self.current_size.fetch_add(state.log.appended - before, Ordering::Relaxed);
            }
            (Order::Diverge, Some(state)) => state.logs().for_each(|log| log.position.diverge()),
            (Order::BaseDiverges, Some(state)) => state.logs().for_each(|log| log.position.next_is_exact = false),
            (Order::Collect, Some(State { log, .. })) => {
                self.collect_except(&log.dir, &log.names, &mut log.manifest, &[])?
            }
        }
        Ok(())
    }

    fn close(&self, mut state: State, end: ReplOffset, config: &Config) -> Result<(), AofError> {
        self.abandon_next(&mut state);
        if !state.log.first_base {
            self.record_lineage(&state.log.dir, &state.log.names, &state.log.manifest, true);
        }
        state.limit = end;
        self.write(&mut state, config)?;
        state.log.settle(&self.journal)?;
        state.log.position.sync(&self.journal);
        self.tell_durable(&state.log);
        Ok(())
    }

    /// After an error the rewrite has no increment, and fails.
    fn cut(&self, state: Option<&mut State>, at: ReplOffset, config: &Config) -> Result<(), AofError> {
        let (dir, names) = place(&*self.platform.disk, config)?;
        let Some(state) = state else {
            let manifest = read_manifest(&self.platform, &dir, &names)?.unwrap_or_default();
            *self.offline.lock() = Some(Offline { dir, names, manifest });
            return Ok(());
        };
        self.abandon_next(state);
        let is_sound = self.trouble_of(&state.log, config).is_none();
        let log = &mut state.log;
        log.rewriting = None;
        if !is_sound {
            // Sequence numbers in that directory are not reused.
            let manifest = match log.dir == dir {
                true => log.manifest.clone(),
                false => read_manifest(&self.platform, &dir, &names)?.unwrap_or_default(),
            };
            let mut next = self.writer(config, manifest, true, at)?;
            next.rewriting = next.manifest.increments().last().map(|file| file.seq);
            state.next = Some(next);
        } else if log.first_base && !log.is_over && log.start == at {
            // The first increment of all begins where its base is cut.
            log.rewriting = log.manifest.increments().last().map(|file| file.seq);
        } else {
            log.cut = Some(at);
        }
        state.next.as_mut().unwrap_or(&mut state.log).position.next_is_exact = true;
        Ok(())
    }
}

impl State {
    pub(super) fn logs(&mut self) -> impl Iterator<Item = &mut Writer> {
        std::iter::once(&mut self.log).chain(&mut self.next)
    }
}
