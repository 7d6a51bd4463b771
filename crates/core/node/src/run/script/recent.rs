//! The scripts and functions that a thread has run last.
//!
//! An application sends the same few again and again. Found here, they cost neither a SHA-1 nor a write to anything that threads
//! share: not to the lock of the server's cache, not to a count of references.

use std::ops::Deref;
use std::sync::Arc;

use command::row::Row;
use resp::args::Args;
use script::{Function, Habits, Script};

use crate::run::Executor;

/// So many are remembered.
const MOST: usize = 8;

/// A script whose reference count no other executor writes.
pub struct Known {
    script: Arc<Script>,
    name: [u8; 40],
}

impl Deref for Known {
    type Target = Script;

    fn deref(&self) -> &Script {
        &self.script
    }
}

/// The caches of one executor.
#[derive(Default)]
pub(crate) struct Recent {
    /// The latest first.
    scripts: Vec<Arc<Known>>,
    /// How often the server had forgotten scripts when these were found.
    flushes: u64,
    functions: Vec<Arc<Function>>,
    /// The generation of the libraries in which those were found.
    generation: u64,
}

impl Recent {
    /// Forgets the functions, which keep the state of a deleted library in memory.
    pub(crate) fn forget_functions(&mut self) {
        self.functions.clear();
    }
}

/// What a command runs.
#[derive(Clone, Copy)]
pub(crate) enum Program<'r> {
    Script(&'r Script),
    Function(&'r Function),
}

impl<'r> Program<'r> {
    pub fn habits(self) -> &'r Habits {
        match self {
            Program::Script(script) => &script.habits,
            Program::Function(function) => function.habits(),
        }
    }
}

/// Callers nearly always spell the name as it was registered.
#[inline]
fn is_named(function: &Function, name: &[u8]) -> bool {
    let own = function.name();
    own == name || own.eq_ignore_ascii_case(name)
}

impl Executor<'_> {
    /// The script or function that a command names, if it is known.
    pub(crate) fn find_program(&mut self, row: &Row, args: &Args<'_>) -> Option<Program<'_>> {
        match row.fullname {
            "fcall" | "fcall_ro" => self.find_function(args.at(1)).map(|function| Program::Function(function)),
            _ => self.find_script(row, args).map(|script| Program::Script(script)),
        }
    }

    /// The function that FCALL names.
    pub fn find_function(&mut self, name: &[u8]) -> Option<&Arc<Function>> {
        let (libraries, Recent { functions, generation, .. }) =
            (&self.server.functions.libraries, &mut self.scripts.recent);
        if std::mem::replace(generation, libraries.generation()) != *generation {
            functions.clear();
        }
        if let Some(at) = functions.iter().position(|function| is_named(function, name)) {
            return functions.get(at);
        }
        let function = Arc::new(libraries.find(name)?);
        functions.truncate(MOST - 1);
        functions.insert(0, function);
        functions.first()
    }

    /// The script that EVAL or EVALSHA names, if it is known.
    pub fn find_script(&mut self, row: &Row, args: &Args<'_>) -> Option<&Arc<Known>> {
        let (all, name) = (&self.server.scripts, args.at(1));
        let by_text = match row.fullname {
            "eval" | "eval_ro" => true,
            "evalsha" | "evalsha_ro" => false,
            _ => return None,
        };
        all.open(self.seen.latest().config.scripting.lua_enable_insecure_api);
        let Recent { scripts, flushes, .. } = &mut self.scripts.recent;
        if std::mem::replace(flushes, all.flushes()) != *flushes {
            scripts.clear();
        }
        match scripts.iter().position(|known| if by_text { *known.body == *name } else { known.name == *name }) {
            Some(0) => {}
            Some(at) => scripts[..=at].rotate_right(1),
            None => match if by_text { all.find_text(name) } else { all.find(name) } {
                Some(script) => {
                    scripts.truncate(MOST - 1);
                    scripts.insert(0, Arc::new(Known { name: script.sha.text(), script }));
                }
                // New scripts push old ones out of the server's cache: it has to hear again which are in use.
                None => scripts.clear(),
            },
        }
        scripts.first()
    }
}
