//! The names of the keys that have changed, from `CLIENT TRACKING ON BCAST`.
//!
//! Each primary has a thread that only reads, so its output buffer stays small while the copy waits for something else.

use std::collections::HashSet;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use client::{Address, Client, Value};
use inspect::access::Access;

use super::options::TIMEOUT;
use super::side::{Side, into_bytes};
use crate::error::{Error, Result};

/// Beyond this, reading all keys again takes less memory than remembering their names.
const MAX_KEYS: usize = 900_000;
/// How soon a thread notices a request to drain.
const POLL: Duration = Duration::from_millis(3);
/// Less than the shortest `timeout`.
const HEARTBEAT: Duration = Duration::from_millis(400);
/// A server sends invalidations at the end of an event loop iteration, so one reply can overtake them.
const ROUND_TRIPS: u8 = 2;

#[derive(Default)]
struct State {
    /// Reports name no database.
    keys: HashSet<Vec<u8>>,
    /// Keys have changed that `keys` lacks, as in a flush.
    is_incomplete: bool,
    /// Why reports may be missing for good.
    loss: Option<String>,
    /// For each thread, the round trips that a drain still needs.
    owed: Vec<u8>,
    is_over: bool,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    answered: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub struct Tracker(Arc<Shared>);

impl Tracker {
    /// Tracks all writes to the primaries of `side`. `None` if one of them refuses that.
    pub fn start(access: &Access, side: &Side) -> Result<Option<Tracker>> {
        let tracker = Tracker::default();
        for address in side.topology.primaries.iter().map(|it| &it.address) {
            let Some((client, _)) = connect(access, address, &["CLIENT", "TRACKING", "ON", "BCAST"])? else {
                return Ok(None);
            };
            tracker.listen(address, client);
        }
        Ok(Some(tracker))
    }

    /// Also tracks what other clients write to a target that cannot be closed, so that those keys are copied again.
    pub fn add_target(&self, access: &Access, target: &mut Side) -> Result<()> {
        for link in target.links() {
            let Some((client, id)) = connect(access, &link.address, &["CLIENT", "ID"])? else { continue };
            let id = id.as_int().unwrap_or(0).to_string();
            if link.try_ask(&["CLIENT", "TRACKING", "ON", "REDIRECT", &id, "BCAST", "NOLOOP"])?.is_ok() {
                self.listen(&link.address, client);
            }
        }
        Ok(())
    }

    fn listen(&self, address: &Address, client: Client) {
        let (shared, address) = (self.0.clone(), address.clone());
        let mut state = self.0.lock();
        let at = state.owed.len();
        state.owed.push(0);
        std::thread::spawn(move || {
            if let Err(loss) = read(client, &shared, at) {
                shared.lock().loss.get_or_insert(format!("{address}: {loss}"));
                shared.answered.notify_all();
            }
        });
    }

    /// Closes its connections.
    pub fn stop(&self) {
        self.0.lock().is_over = true;
    }

    /// The number of reported keys. It fails if reports may be missing.
    pub fn pending(&self) -> Result<usize> {
        let state = self.0.lock();
        state.loss.clone().map_or(Ok(state.keys.len()), |loss| Err(Error::Changing(loss)))
    }

    /// Removes and returns up to `most` keys.
    pub fn take(&self, most: usize) -> Vec<Vec<u8>> {
        self.0.lock().keys.extract_if(|_| true).take(most).collect()
    }

    /// Removes and returns the keys of all writes that were made before this call. `None` if any key may have changed.
    pub fn drain(&self) -> Result<Option<Vec<Vec<u8>>>> {
        let mut state = self.0.lock();
        state.owed.fill(ROUND_TRIPS);
        let is_waiting = |it: &mut State| it.loss.is_none() && it.owed.iter().any(|owed| *owed > 0);
        let (mut state, wait) =
            self.0.answered.wait_timeout_while(state, TIMEOUT, is_waiting).unwrap_or_else(PoisonError::into_inner);
        if wait.timed_out() {
            state.loss = Some("a tracking connection does not answer".to_owned());
        }
        let (keys, is_incomplete) = (std::mem::take(&mut state.keys), std::mem::take(&mut state.is_incomplete));
        drop(state);
        self.pending().map(|_| (!is_incomplete).then(|| keys.into_iter().collect()))
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A RESP3 connection with its reply to `command`. `None` if the server refuses either.
fn connect(access: &Access, address: &Address, command: &[&str]) -> Result<Option<(Client, Value)>> {
    let failed = |reason| Error::Connect { address: address.clone(), reason };
    let mut client = access.connect(address).map_err(failed)?;
    let mut replies = client.pipeline(&[vec!["HELLO", "3"], command.to_vec()]).map_err(|it| failed(it.into()))?;
    let is_accepted = replies.iter().all(|reply| reply.as_error().is_none());
    Ok(replies.pop().filter(|_| is_accepted).map(|reply| (client, reply)))
}

fn read(mut client: Client, shared: &Shared, at: usize) -> Result<(), String> {
    client.stream().set_timeouts(Some(POLL), Some(TIMEOUT)).map_err(|error| error.to_string())?;
    // Whether the request in flight, if there is one, counts for a drain.
    let (mut request, mut sent_at) = (None::<bool>, Instant::now());
    loop {
        let state = shared.lock();
        if state.is_over {
            return Ok(());
        } else if request.is_none() && (state.owed[at] > 0 || sent_at.elapsed() > HEARTBEAT) {
            client.queue(&["PING"]);
            (request, sent_at) = (Some(state.owed[at] > 0), Instant::now());
        }
        drop(state);
        match client.next_value() {
            Err(client::Error::TimedOut) => {}
            Err(error) => return Err(format!("the tracking connection was lost: {error}")),
            Ok(Value::Push(push)) => record(push, &mut shared.lock()),
            Ok(_) if request.take() == Some(true) => {
                shared.lock().owed[at] -= 1;
                shared.answered.notify_all();
            }
            Ok(_) => {}
        }
    }
}

fn record(mut push: Vec<Value>, state: &mut State) {
    match (push.first().and_then(Value::as_str) == Some("invalidate"), push.pop()) {
        (false, _) => {}
        (true, Some(Value::Array(names))) if state.keys.len() < MAX_KEYS => {
            state.keys.extend(names.into_iter().filter_map(into_bytes));
        }
        (true, _) => (state.keys, state.is_incomplete) = (HashSet::new(), true),
    }
}
