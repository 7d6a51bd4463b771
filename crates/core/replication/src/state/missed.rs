//! Counts the commands of the primary's stream that failed on this replica, for `INFO`.
//!
//! With `propagation-error-behavior ignore`, and on writable replicas, the link continues after such commands.
//! Each name is logged once; afterwards it is only counted.

use std::collections::BTreeMap;

/// Names that are kept; a stream may hold any number.
const MAX_NAMES: usize = 32;

/// How often each command was missed, since the last full sync.
#[derive(Debug, Default)]
pub(crate) struct Missed(BTreeMap<Box<str>, u64>);

impl Missed {
    /// Counts one. Returns true if it is the first of its name.
    pub fn note(&mut self, name: &str) -> bool {
        if let Some(count) = self.0.get_mut(name) {
            *count += 1;
            return false;
        }
        let has_room = self.0.len() < MAX_NAMES;
        if has_room {
            self.0.insert(name.into(), 1);
        }
        has_room
    }

    /// The data are the primary's again.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// As INFO shows them: `pfadd=3,xadd=12`. Nothing if there are none.
    pub fn text(&self) -> Option<String> {
        let each: Vec<String> = self.0.iter().map(|(name, count)| format!("{name}={count}")).collect();
        (!each.is_empty()).then(|| each.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::{MAX_NAMES, Missed};

    #[test]
    fn each_name_is_news_once_and_there_are_never_too_many() {
        let mut missed = Missed::default();
        assert_eq!(missed.text(), None);
        assert!(missed.note("xadd") && !missed.note("xadd") && missed.note("pfadd"));
        assert_eq!(missed.text().as_deref(), Some("pfadd=1,xadd=2"));
        let told = (0..1000).filter(|n| missed.note(&format!("c{n}"))).count();
        assert_eq!(told, MAX_NAMES - 2);
        missed.clear();
        assert_eq!(missed.text(), None);
    }
}
