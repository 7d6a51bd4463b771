//! Sessions that clients may go on with, which spares both sides the arithmetic of a new handshake.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustls::server::StoresServerSessions;

/// As many sessions as were asked for, each for so long.
pub struct Sessions {
    most: usize,
    lifetime: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    sessions: HashMap<Vec<u8>, (Vec<u8>, Instant)>,
    /// Their names, the oldest first; those that were taken out meanwhile stand there still.
    order: VecDeque<(Vec<u8>, Instant)>,
}

impl Sessions {
    pub fn new(most: usize, lifetime: Duration) -> Self {
        Sessions { most, lifetime, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StoresServerSessions for Sessions {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        let now = Instant::now();
        let mut state = self.state();
        while let Some((_, since)) = state.order.front()
            && (state.order.len() >= self.most || now.duration_since(*since) > self.lifetime)
        {
            if let Some((key, since)) = state.order.pop_front()
                && state.sessions.get(&key).is_some_and(|(_, own)| *own == since)
            {
                state.sessions.remove(&key);
            }
        }
        state.order.push_back((key.clone(), now));
        state.sessions.insert(key, (value, now));
        true
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        let state = self.state();
        let (value, since) = state.sessions.get(key)?;
        (since.elapsed() <= self.lifetime).then(|| value.clone())
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        let (value, since) = self.state().sessions.remove(key)?;
        (since.elapsed() <= self.lifetime).then_some(value)
    }

    fn can_cache(&self) -> bool {
        true
    }
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sessions").field("most", &self.most).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_go_first_and_none_outlives_its_time() {
        let sessions = Sessions::new(2, Duration::from_secs(60));
        for name in [1, 2, 3] {
            assert!(sessions.put(vec![name], vec![name]));
        }
        assert_eq!((sessions.get(&[1]), sessions.get(&[2])), (None, Some(vec![2])));
        assert_eq!((sessions.take(&[3]), sessions.take(&[3])), (Some(vec![3]), None));
        let short = Sessions::new(2, Duration::ZERO);
        short.put(vec![1], vec![1]);
        while short.state().sessions[&vec![1]].1.elapsed().is_zero() {}
        assert_eq!(short.get(&[1]), None);
    }
}
