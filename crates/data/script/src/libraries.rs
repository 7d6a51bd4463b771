//! Libraries of functions: loaded, called, listed and carried to files, replicas and payloads.
//!
//! ```text
//!   code ─► first line ─► a run that sees only `register_function` ─► a run that makes the functions ─► Library
//!              name             what is refused, as on the peers          their home, kept from call to call
//! ```
//!
//! A library's variables live in its home, the memory of the run that made them, and a function that changes them changes
//! them for all later calls, as on the peers. `state.rs` describes how they still run in parallel.
//!
//! Invariants
//! 1. No two libraries have the same name, and no two functions, the case of letters apart.
//! 2. What is refused changes nothing.
//! 3. A function that is being called holds its library: it may be replaced or deleted meanwhile.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use lua::{Memory, Task};
use parking_lot::RwLock;
use resp::Proto;
use resp::error::{Error, script};
use structures::glob;

use crate::engine::Engine;
use crate::failure;
use crate::first_line::{self, Heading, LUA};
use crate::flags::Flags;
use crate::habits::Habits;
use crate::host::Host;
use crate::register::Registered;
use crate::session::{Buffers, Session};
use crate::state::State;

/// What messages call a library's program.
const NAME: &[u8] = b"user_function";

/// A library, compiled.
pub struct Library {
    pub(crate) engine: Arc<Engine>,
    pub(crate) program: lua::Script,
    pub(crate) state: State,
    pub name: Vec<u8>,
    /// All of its text, the first line too.
    pub code: Arc<[u8]>,
    functions: Vec<Registered>,
    /// Of each function.
    habits: Vec<Habits>,
}

/// A function of a library.
#[derive(Clone)]
pub struct Function {
    pub(crate) library: Arc<Library>,
    index: usize,
}

/// What becomes of libraries that are here when others come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Present {
    /// They stay, and none of the new ones may have the name of one.
    Keep,
    /// Those of the same name are replaced.
    Replace,
    /// All of them go.
    Flush,
}

/// By name.
type All = BTreeMap<Vec<u8>, Arc<Library>>;

#[derive(Default)]
struct Loaded {
    libraries: All,
    /// By name in lower case.
    functions: BTreeMap<Vec<u8>, Function>,
    code_bytes: usize,
}

/// See the head of this file.
pub struct Libraries {
    engine: Arc<Engine>,
    loaded: RwLock<Loaded>,
    generation: AtomicU64,
}

impl Libraries {
    /// What their variables take. One that runs now is not asked.
    pub fn memory(&self) -> usize {
        let loaded = self.loaded.read();
        loaded.libraries.values().map(|library| library.state.bytes()).sum()
    }
}

impl Function {
    pub(crate) fn registered(&self) -> &Registered {
        &self.library.functions[self.index]
    }

    pub fn name(&self) -> &[u8] {
        &self.registered().name
    }

    pub fn description(&self) -> Option<&[u8]> {
        self.registered().description.as_deref()
    }

    pub fn habits(&self) -> &Habits {
        &self.library.habits[self.index]
    }

    /// Whether its library has changed its own state lately, so that a call needs the global lock.
    pub fn needs_global_lock(&self) -> bool {
        !self.library.state.is_stable()
    }

    pub fn flags(&self) -> Flags {
        self.registered().flags
    }

    pub fn library(&self) -> &Library {
        &self.library
    }
}

impl Library {
    /// Compiles a library and runs it once, so that it registers its functions. `host` hears what it logs and may end it.
    fn load(engine: &Arc<Engine>, code: &[u8], heading: Heading, host: &mut dyn Host) -> Result<Self, Error> {
        // The peers read the text as C does.
        let text = &code[heading.end..];
        let text = &text[..memchr::memchr(0, text).unwrap_or(text.len())];
        let compile = |image| {
            let program = lua::Script::compile(image, text, NAME);
            program.map_err(|error| script::function_compile_failed(&error.text(NAME)))
        };
        let trial = compile(&engine.loading)?;
        run(&engine.loading, &trial, &mut Memory::default(), host, false)?;
        let program = compile(&engine.functions)?;
        let mut memory = Memory::default();
        let functions = run(&engine.functions, &program, &mut memory, host, true)?;
        for (at, function) in functions.iter().enumerate() {
            if !first_line::is_name(&function.name) {
                return Err(script::FUNCTION_NAME);
            }
            if functions[..at].iter().any(|other| other.name.eq_ignore_ascii_case(&function.name)) {
                return Err(script::FUNCTION_TWICE);
            }
        }
        if functions.is_empty() {
            return Err(script::NO_FUNCTIONS);
        }
        let state = State::new(memory, |memory| collect(engine, &program, memory));
        let habits = functions.iter().map(|_| Habits::default()).collect();
        Ok(Library { engine: engine.clone(), program, state, name: heading.name, code: code.into(), functions, habits })
    }

    /// The name in the first line of a library, whoever could run it.
    pub fn name_in(code: &[u8]) -> Result<Vec<u8>, Error> {
        first_line::of_library(code).map(|heading| heading.name)
    }
}

/// Collects the garbage in a library's state, and returns the size of what is left.
pub(crate) fn collect(engine: &Engine, program: &lua::Script, memory: &mut Memory) -> usize {
    memory.go_on(Task::new(&engine.functions, program), |run| run.collect().map_or(usize::MAX, |()| run.bytes()))
}

/// Runs a library from its top and collects what it registers.
fn run(
    image: &lua::Image,
    program: &lua::Script,
    memory: &mut Memory,
    host: &mut dyn Host,
    is_silent: bool,
) -> Result<Vec<Registered>, Error> {
    let (mut buffers, protocol, mut registered) = (Buffers::default(), Cell::new(Proto::Resp2), Vec::new());
    let mut session = Session {
        host,
        buffers: &mut buffers,
        protocol: &protocol,
        registered: Some(&mut registered),
        is_silent,
        debugger: None,
    };
    let task = Task { host: Some(&mut session), ..Task::new(image, program) };
    memory.go_on(task, |run| match run.main() {
        Ok(_) => Ok(()),
        Err(_) if run.is_ended() => Err(script::registration_failed(script::LOAD_TIMEOUT.text())),
        Err(_) => Err(script::registration_failed(&failure::describe(run).0)),
    })?;
    Ok(registered)
}

impl Libraries {
    pub fn new(engine: Arc<Engine>) -> Self {
        Libraries { engine, loaded: RwLock::default(), generation: AtomicU64::new(0) }
    }

    /// The function that `FCALL` names, in any case of letters.
    pub fn find(&self, name: &[u8]) -> Option<Function> {
        self.loaded.read().functions.get(&name.to_ascii_lowercase()[..]).cloned()
    }

    /// A number that changes whenever a library is loaded or deleted. Read before [`Libraries::find`], it tells whether the result
    /// is still valid.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    fn change(&self) -> parking_lot::RwLockWriteGuard<'_, Loaded> {
        let loaded = self.loaded.write();
        self.generation.fetch_add(1, Ordering::Release);
        loaded
    }

    /// `FUNCTION LOAD`: takes a library and answers its name.
    pub fn load(&self, code: &[u8], replace: bool, host: &mut dyn Host) -> Result<Vec<u8>, Error> {
        let heading = read_heading(code)?;
        let name = heading.name.clone();
        if !replace && self.loaded.read().libraries.contains_key(&name) {
            return Err(script::library_exists(&name));
        }
        let library = Library::load(&self.engine, code, heading, host)?;
        let present = if replace { Present::Replace } else { Present::Keep };
        self.join(vec![Arc::new(library)], present, script::library_exists)?;
        Ok(name)
    }

    /// Takes all of these libraries, or none.
    pub fn take<C: AsRef<[u8]>>(&self, codes: &[C], present: Present, host: &mut dyn Host) -> Result<(), Error> {
        let mut new = Loaded::default();
        for code in codes {
            let code = code.as_ref();
            let heading = read_heading(code)?;
            if new.libraries.contains_key(&heading.name) {
                return Err(script::library_exists(&heading.name));
            }
            new.add(Arc::new(Library::load(&self.engine, code, heading, host)?))?;
        }
        self.join(new.libraries.into_values().collect(), present, script::restored_library_exists)
    }

    /// Puts libraries beside those that are there, all or none.
    fn join(&self, new: Vec<Arc<Library>>, present: Present, exists: fn(&[u8]) -> Error) -> Result<(), Error> {
        let mut loaded = self.change();
        if present == Present::Flush {
            let mut joined = Loaded::default();
            new.into_iter().try_for_each(|library| joined.add(library))?;
            let old = std::mem::replace(&mut *loaded, joined);
            drop(loaded);
            // Dropped after the lock is free.
            drop(old);
            return Ok(());
        }
        // All questions come first. They are about the new libraries alone, so it does not matter how many there are.
        let names: BTreeSet<Vec<u8>> = new.iter().map(|library| library.name.clone()).collect();
        if present == Present::Keep
            && let Some(name) = names.iter().find(|name| loaded.libraries.contains_key(*name))
        {
            return Err(exists(name));
        }
        for function in new.iter().flat_map(|library| &library.functions) {
            let held = loaded.functions.get(&function.name.to_ascii_lowercase());
            if held.is_some_and(|held| !names.contains(&held.library.name)) {
                return Err(script::function_exists(&function.name));
            }
        }
        let old: Vec<_> = names.iter().filter_map(|name| loaded.remove(name)).collect();
        new.into_iter().try_for_each(|library| loaded.add(library))?;
        drop(loaded);
        drop(old);
        Ok(())
    }

    /// Forgets a library; false if there is none of that name.
    pub fn delete(&self, name: &[u8]) -> bool {
        let old = self.change().remove(name);
        old.is_some()
    }

    /// Forgets all libraries.
    pub fn flush(&self) {
        let old = std::mem::take(&mut *self.change());
        self.engine.function_json.set(lua::JsonSettings::default());
        drop(old);
    }

    /// All libraries by name, or those whose name matches a pattern.
    pub fn list(&self, pattern: Option<&[u8]>) -> Vec<Arc<Library>> {
        let matches =
            |library: &&Arc<Library>| pattern.is_none_or(|pattern| glob::matches_nocase(pattern, &library.name));
        self.loaded.read().libraries.values().filter(matches).cloned().collect()
    }

    /// The functions of a library, in the order in which it has registered them.
    pub fn functions_of(library: &Arc<Library>) -> impl Iterator<Item = Function> + '_ {
        (0..library.functions.len()).map(|index| Function { library: library.clone(), index })
    }

    /// What files, replicas and payloads are to hold.
    pub fn codes(&self) -> Vec<Arc<[u8]>> {
        self.loaded.read().libraries.values().map(|library| library.code.clone()).collect()
    }

    /// The length of all [codes](Libraries::codes).
    pub fn code_bytes(&self) -> usize {
        self.loaded.read().code_bytes
    }

    /// How many libraries and functions there are.
    pub fn counts(&self) -> (usize, usize) {
        let loaded = self.loaded.read();
        (loaded.libraries.len(), loaded.functions.len())
    }
}

fn read_heading(code: &[u8]) -> Result<Heading, Error> {
    let heading = first_line::of_library(code)?;
    if heading.engine.eq_ignore_ascii_case(LUA) {
        Ok(heading)
    } else {
        Err(script::no_function_engine(&heading.engine))
    }
}

impl Loaded {
    fn add(&mut self, library: Arc<Library>) -> Result<(), Error> {
        let taken = library.functions.iter().find(|new| self.functions.contains_key(&new.name.to_ascii_lowercase()));
        if let Some(taken) = taken {
            return Err(script::function_exists(&taken.name));
        }
        for function in Libraries::functions_of(&library) {
            self.functions.insert(function.name().to_ascii_lowercase(), function);
        }
        self.code_bytes += library.code.len();
        self.libraries.insert(library.name.clone(), library);
        Ok(())
    }

    fn remove(&mut self, name: &[u8]) -> Option<Arc<Library>> {
        let library = self.libraries.remove(name)?;
        self.code_bytes -= library.code.len();
        for function in &library.functions {
            self.functions.remove(&function.name.to_ascii_lowercase());
        }
        Some(library)
    }
}
