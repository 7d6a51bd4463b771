//! The border to the host: what scripts can ask it for, and how it makes, reads and keeps their values.
//!
//! Nothing here collects garbage, so a host may hold values in its own variables while it builds others. Whatever runs a
//! program may collect: what has to outlive that stands in a table, a variable or `keep_value`.

use std::sync::atomic::AtomicBool;

use crate::debug::Wish;
use crate::image::Image;
use crate::library::to_text;
use crate::limits::{Cause, MOST_MEMORY, NEVER, USUAL_DEPTH};
use crate::random::Sequence;
use crate::run::{Arguments, Run, Storage, Thrown};
use crate::script::{Script, Shelf};
use crate::value::Value;

/// What answers the functions that need more than their arguments, such as `redis.call`. It is borrowed for one run, so
/// it may itself hold borrowed things.
///
/// A function of the image asks it with [`Run::ask`] and a number that tells the requests apart:
///
/// ```
/// use lua::{Arguments, Globals, Host, Image, Memory, Run, Script, Task, Thrown};
///
/// struct Counter<'a>(&'a mut f64);
///
/// impl Host for Counter<'_> {
///     fn answer(&mut self, run: &mut Run<'_>, _: u32, arguments: Arguments) -> Result<usize, Thrown> {
///         *self.0 += run.number_argument(arguments, 0)?;
///         run.give(arguments, lua::Value::number(*self.0))
///     }
/// }
///
/// let mut image = Image::new(Globals::Frozen, &[]);
/// image.add_functions("counter", &[("add", |run, arguments| run.ask(0, arguments))]);
/// let script = Script::compile(&image, b"counter.add(2) return counter.add(3)", b"example").unwrap();
/// let mut total = 1.0;
/// let task = Task { host: Some(&mut Counter(&mut total)), ..Task::new(&image, &script) };
/// let result = Memory::default().run(task, |run| run.main().unwrap().as_number());
/// assert_eq!((result, total), (Some(6.0), 6.0));
/// ```
pub trait Host {
    /// Processor time in seconds, for `os.clock`.
    fn clock(&mut self) -> f64 {
        0.0
    }

    /// Finds its arguments on the stack and leaves its results there, like any function (`Native`). To end the whole run,
    /// whatever the program catches, it returns `run.end()`.
    fn answer(&mut self, run: &mut Run<'_>, request: u32, arguments: Arguments) -> Result<usize, Thrown>;

    /// The program has come to a statement on this line, if it was compiled to be debugged.
    fn line(&mut self, _: &mut Run<'_>, _: u32) -> Wish {
        Wish::Go
    }

    /// What became of the text that [`Host::line`] has wished for: its value, or a message.
    fn evaluated(&mut self, _: &mut Run<'_>, _: Result<Value, Vec<u8>>) {}

    /// Whether the run may go on: asked every thousand calls and loops. A false ends it like an interrupt.
    fn go_on(&mut self) -> bool {
        true
    }
}

/// The memory of runs, which follow each other: one for each thread that runs scripts, or one for each function library.
#[derive(Default, Clone)]
pub struct Memory {
    /// `None` before the first run, and during one.
    storage: Option<Storage>,
    /// Stays where it is while a run reads the functions in it.
    shelf: Shelf,
}

/// What to run, and within which bounds.
pub struct Task<'t> {
    pub image: &'t Image,
    pub script: &'t Script,
    pub host: Option<&'t mut (dyn Host + 't)>,
    /// Once this is true, the run ends soon.
    pub interrupt: &'t AtomicBool,
    /// How many bytes the run may hold.
    pub memory: usize,
    /// How many calls may lie inside each other.
    pub depth: usize,
    /// Where `math.random` draws from. Without one, each run gets the same numbers.
    pub random: Option<&'t Sequence>,
}

impl<'t> Task<'t> {
    /// Without a host and without bounds.
    pub fn new(image: &'t Image, script: &'t Script) -> Self {
        Task { image, script, host: None, interrupt: &NEVER, memory: MOST_MEMORY, depth: USUAL_DEPTH, random: None }
    }
}

impl Memory {
    /// What it holds between runs, room for the next one included.
    pub fn bytes(&self) -> usize {
        self.storage.as_ref().map_or(0, Storage::bytes)
    }

    /// A run that starts with nothing and leaves nothing but room for the next one.
    pub fn run<T>(&mut self, task: Task, action: impl FnOnce(&mut Run<'_>) -> T) -> T {
        let shelf = Shelf::default();
        let mut run = Run::start(task, &shelf, self.storage.take().unwrap_or_default());
        run.prepare();
        let result = action(&mut run);
        self.storage = Some(run.finish());
        result
    }

    /// A run that finds the values of those before it, as functions of a library do. All of them are of one script.
    pub fn go_on<T>(&mut self, task: Task, action: impl FnOnce(&mut Run<'_>) -> T) -> T {
        let before = task.script.functions.len();
        let mut run = Run::start(task, &self.shelf, self.storage.take().unwrap_or_default());
        run.begin_epoch();
        run.prepare();
        let result = action(&mut run);
        let numbers = run.settle();
        self.storage = Some(run.keep());
        if let Some(numbers) = numbers {
            self.shelf.tidy(&numbers, before);
        }
        result
    }
}

/// A value that later runs in the same memory find again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Kept(usize);

/// How a run ended that did not end well.
#[derive(Clone, Debug)]
pub struct Failure {
    pub cause: Cause,
    /// The chunk and the line that the program had reached.
    pub place: Option<(Vec<u8>, u32)>,
}

impl Run<'_> {
    /// Hands a call on to the host.
    pub fn ask(&mut self, request: u32, arguments: Arguments) -> Result<usize, Thrown> {
        // Taken out, so that both can be used at once.
        let Some(host) = self.host.take() else { return Err(self.throw_text("the server cannot be asked here")) };
        let result = host.answer(self, request, arguments);
        self.host = Some(host);
        result
    }

    /// Ends the run for the host's own reason. No program can catch that.
    pub fn end(&mut self) -> Thrown {
        self.throw(Value::NIL);
        self.cause = Cause::Host;
        Thrown
    }

    // --- making values

    pub fn text(&mut self, text: &[u8]) -> Value {
        self.strings.make(text)
    }

    /// A table with room for so many elements and pairs.
    pub fn make_table(&mut self, elements: usize, pairs: usize) -> Value {
        Value::table(self.tables.make(elements, pairs))
    }

    /// Sets without metatables; `index` counts from 1. A frozen table stays as it is.
    #[inline]
    pub fn set_element(&mut self, table: Value, index: usize, value: Value) {
        if !self.tables.get_mut(table.handle()).is_some_and(|table| table.append(index, value)) {
            self.tables.set(table.handle(), Value::number(index as f64), value, &self.strings);
        }
    }

    pub fn set_field(&mut self, table: Value, name: &str, value: Value) {
        let key = self.strings.make_shared(name.as_bytes());
        self.tables.set(table.handle(), key, value, &self.strings);
    }

    /// Sets without metatables. A pair without a key is none.
    pub fn set_pair(&mut self, table: Value, key: Value, value: Value) {
        if !key.is_nil() && !key.as_number().is_some_and(f64::is_nan) {
            self.tables.set(table.handle(), key, value, &self.strings);
        }
    }

    /// Gives one of the image's variables, such as KEYS, its value in this run.
    pub fn set_variable(&mut self, number: usize, value: Value) {
        self.variables[number] = value;
    }

    // --- reading values

    /// The text of a string; None for other values.
    #[inline(always)]
    pub fn bytes_of(&self, value: Value) -> Option<&[u8]> {
        if value.is_string() { Some(self.strings.get(value)) } else { None }
    }

    /// What a function that was called with these arguments has returned, counted from 0.
    pub fn result(&self, arguments: Arguments, index: usize) -> Value {
        self.stack.get(arguments.base - 1 + index).copied().unwrap_or(Value::NIL)
    }

    /// What `tostring` makes of a value, as a string. May run the program.
    pub fn shown(&mut self, value: Value) -> Result<Value, Thrown> {
        let text = to_text(self, value)?;
        let text = self.stringify(text);
        if text.is_string() { Ok(text) } else { Err(self.throw_text("'tostring' must return a string to 'print'")) }
    }

    /// Reads without metatables; nil if it is no table.
    pub fn element(&self, table: Value, index: usize) -> Value {
        table.as_table().map_or(Value::NIL, |table| self.tables.get(table).get_number(index as f64, &self.strings))
    }

    pub fn field(&self, table: Value, name: &str) -> Value {
        let (Some(table), Some(key)) = (table.as_table(), self.image.strings.find(name.as_bytes())) else {
            return self.field_by_text(table, name);
        };
        self.tables.get(table).get_string(key, &self.strings)
    }

    /// For names that the image does not have.
    fn field_by_text(&self, table: Value, name: &str) -> Value {
        let Some(table) = table.as_table() else { return Value::NIL };
        let is_it = |key: Value| key.is_string() && self.strings.get(key) == name.as_bytes();
        self.tables.get(table).pairs().find(|pair| is_it(pair.0)).map_or(Value::NIL, |pair| pair.1)
    }

    /// Whether a table has pairs besides its elements 1 to n.
    pub fn has_pairs(&self, table: Value) -> bool {
        table.as_table().is_some_and(|table| self.tables.get(table).pairs().next().is_some())
    }

    /// All pairs of a table in the order of `pairs`.
    pub fn pairs_of(&self, table: Value) -> impl Iterator<Item = (Value, Value)> + '_ {
        table.as_table().into_iter().flat_map(|table| self.tables.get(table).all_pairs())
    }

    // --- functions that are called from outside

    /// Keeps a value, such as a function that was registered, for later runs in the same memory.
    pub fn keep_value(&mut self, value: Value) -> Kept {
        self.kept.push(value);
        Kept(self.kept.len() - 1)
    }

    pub fn kept_value(&self, kept: Kept) -> Value {
        self.kept.get(kept.0).copied().unwrap_or(Value::NIL)
    }

    /// Calls a function and returns its first result.
    pub fn call_function(&mut self, function: Value, arguments: &[Value]) -> Result<Value, Thrown> {
        self.call_for_one(function, arguments)
    }

    /// Collects garbage whenever so many bytes were made, for tests of hosts and of the collector.
    pub fn collect_after(&mut self, bytes: usize) {
        (self.collect_after, self.threshold) = (Some(bytes), 0);
    }

    // --- errors

    /// What was thrown last: a text with its position in most cases, but programs may throw any value.
    pub fn thrown(&self) -> Value {
        self.thrown
    }

    pub fn failure(&self) -> Failure {
        let place = self.thrown_at.map(|(function, pc)| {
            let function = self.function(function);
            (self.strings.get(function.source).to_vec(), function.line_at(pc as usize))
        });
        Failure { cause: self.cause, place }
    }

    /// What was thrown, for people.
    pub fn error_text(&self) -> String {
        match self.bytes_of(self.thrown) {
            Some(text) => String::from_utf8_lossy(text).into_owned(),
            None => format!("(error object is a {} value)", self.thrown.type_name()),
        }
    }
}
