//! What a worker has read in scripts and functions, so that a call with keys needs no lock, parsing or request.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::script_text::Operand;
use crate::scripts::{MOST_SCRIPTS, Sha};

/// How long a server's answer about code holds. A library can be replaced through another proxy.
const VALID_MS: u64 = 1000;

/// A result with larger patterns is not kept.
const MOST_BYTES: usize = 4096;

/// What a request runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Callee {
    Script(Sha),
    /// A script whose code the proxy does not have.
    Unread(Sha),
    /// By the digest of its name.
    Function(Sha),
}

/// The calls in some code that may use the whole keyspace.
#[derive(Default)]
pub struct WideCalls<'a> {
    /// The start of each call's pattern.
    pub patterns: Vec<Vec<Operand<'a>>>,
    /// The first argument names a command.
    pub calls_argument: bool,
}

struct Known {
    calls: Arc<WideCalls<'static>>,
    until: u64,
    is_being_read: bool,
}

#[derive(Default)]
pub struct Callees {
    known: BTreeMap<Callee, Known>,
    function_changes: u64,
}

impl Callees {
    pub fn insert(&mut self, callee: Callee, calls: &WideCalls<'_>, now: u64) {
        let text = |operand: &Operand<'_>| if let Operand::Literal(text) = operand { text.len() } else { 0 };
        let operands = calls.patterns.iter().flatten().map(|operand| size_of_val(operand) + text(operand));
        if size_of_val(&calls.patterns[..]) + operands.sum::<usize>() > MOST_BYTES {
            self.known.remove(&callee);
            return;
        }
        if self.known.len() >= MOST_SCRIPTS {
            self.known.clear();
        }
        let owned = |operand: &Operand<'_>| match *operand {
            Operand::Literal(ref text) => Operand::Literal(Cow::Owned(text.to_vec())),
            Operand::Key(index) => Operand::Key(index),
            Operand::Argument(index) => Operand::Argument(index),
        };
        let patterns = calls.patterns.iter().map(|pattern| pattern.iter().map(owned).collect()).collect();
        let calls = Arc::new(WideCalls { patterns, calls_argument: calls.calls_argument });
        let until = if let Callee::Script(_) = callee { u64::MAX } else { now + VALID_MS };
        self.known.insert(callee, Known { calls, until, is_being_read: false });
    }

    /// `None` if the caller must read the code. When a result has just expired, only the first caller must.
    pub fn get(&mut self, callee: Callee, now: u64) -> Option<Arc<WideCalls<'static>>> {
        let known = self.known.get_mut(&callee)?;
        let holds =
            now < known.until || now - known.until < VALID_MS && std::mem::replace(&mut known.is_being_read, true);
        holds.then(|| known.calls.clone())
    }

    /// Forgets the functions if this count differs from the last.
    pub fn note_function_changes(&mut self, count: u64) {
        if std::mem::replace(&mut self.function_changes, count) != count {
            self.known.retain(|callee, _| !matches!(callee, Callee::Function(_)));
        }
    }
}
