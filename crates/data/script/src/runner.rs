//! Runs scripts and functions: one runner for each thread.

use std::cell::Cell;

use lua::{Drawn, Memory, Run, Task, Thrown, Value};
use resp::error::script;
use resp::{Args, Proto, Reply};

use crate::debugger::Debugger;
use crate::failure;
use crate::host::{Ended, Host};
use crate::json::SharedJson;
use crate::libraries::{self, Function};
use crate::scripts::Script;
use crate::session::{Buffers, Session};
use crate::to_reply;

/// What a script is called with.
#[derive(Clone, Copy)]
pub struct Call<'c> {
    /// The keys, and behind them all other arguments.
    pub arguments: Args<'c>,
    /// How many of them are keys; the caller has checked that there are so many.
    pub keys: usize,
    /// How many bytes the script may hold.
    pub memory: usize,
    /// How many of its calls may lie inside each other.
    pub depth: usize,
}

/// How a run ended that wrote a reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    Done,
    /// The reply is an error. It is counted already if a command in the script failed with it.
    Failed {
        is_counted: bool,
    },
    /// The reply is an error: the script wanted more memory than it may hold.
    OutOfMemory,
    /// The reply is an error: its calls lay too deep inside each other.
    TooDeep,
}

impl Outcome {
    /// Whether a limit has ended the run, so that its writes are to be rolled back.
    pub fn exceeds_limit(self) -> bool {
        matches!(self, Outcome::OutOfMemory | Outcome::TooDeep)
    }
}

/// The memory of a thread's scripts.
#[derive(Default)]
pub struct Runner {
    memory: Memory,
    buffers: Buffers,
    /// The random numbers of the previous run.
    drawn: Drawn,
}

impl Runner {
    /// What it holds between runs.
    pub fn bytes(&self) -> usize {
        self.memory.bytes() + self.buffers.bytes()
    }

    /// Runs a script and appends its reply, whatever it is. With `Ended` there is none.
    pub fn run(
        &mut self,
        script: &Script,
        call: Call<'_>,
        host: &mut dyn Host,
        reply: &mut Reply,
    ) -> Result<Outcome, Ended> {
        self.run_as(script, call, host, None, reply)
    }

    /// The same for a script that was compiled to be debugged: once more from its start to where `debugger` needs to hear from its
    /// user. There is no reply then.
    pub fn debug(
        &mut self,
        script: &Script,
        call: Call<'_>,
        host: &mut dyn Host,
        debugger: &mut Debugger,
        reply: &mut Reply,
    ) -> Result<Outcome, Ended> {
        debugger.begin();
        self.run_as(script, call, host, Some(debugger), reply)
    }

    fn run_as(
        &mut self,
        script: &Script,
        call: Call<'_>,
        host: &mut dyn Host,
        mut debugger: Option<&mut Debugger>,
        reply: &mut Reply,
    ) -> Result<Outcome, Ended> {
        let protocol = Cell::new(Proto::Resp2);
        let engine = &script.engine;
        let lasting = Lasting::new(host, &engine.script_json, &mut self.drawn);
        // Each pass of a debugger gets the same random numbers.
        let replayed = debugger.as_mut().map(|debugger| *debugger.random.get_or_insert(engine.random.state()));
        let mut session = Session {
            host,
            buffers: &mut self.buffers,
            protocol: &protocol,
            registered: None,
            is_silent: false,
            debugger,
        };
        let task = Task { host: Some(&mut session), ..Task::new(script.image(), &script.program) };
        let task = Task { memory: call.memory, depth: call.depth, random: Some(&engine.random), ..task };
        let result = self.memory.run(task, |run| {
            if let Some(state) = replayed {
                run.random.replay_from(state);
            }
            lasting.around(run, |run| {
                let settings = run.json;
                let (keys, arguments) = call.tables(run);
                run.set_variable(0, keys);
                run.set_variable(1, arguments);
                let result = run.main();
                if replayed.is_some() {
                    // As in Redis, where the debugger runs in a forked process, a debugged script leaves the settings alone.
                    run.json = settings;
                }
                answer(run, result, &protocol, reply)
            })
        });
        self.finish(result, host)
    }

    /// Calls a function of a library, in the same way. A function that calls another one of its library is refused.
    pub fn call(
        &mut self,
        function: &Function,
        call: Call<'_>,
        host: &mut dyn Host,
        reply: &mut Reply,
    ) -> Result<Outcome, Ended> {
        let (library, protocol) = (&*function.library, Cell::new(Proto::Resp2));
        let (engine, thread, has_global_lock) = (&*library.engine, host.thread(), host.has_global_lock());
        let lasting = Lasting::new(host, &engine.function_json, &mut self.drawn);
        let mut session = Session {
            host,
            buffers: &mut self.buffers,
            protocol: &protocol,
            registered: None,
            is_silent: false,
            debugger: None,
        };
        let task = Task { host: Some(&mut session), ..Task::new(&engine.functions, &library.program) };
        let task = Task { memory: call.memory, depth: call.depth, random: Some(&engine.random), ..task };
        let run_in = |memory: &mut Memory| {
            memory.go_on(task, |run| {
                let result = lasting.around(run, |run| {
                    let (keys, arguments) = call.tables(run);
                    let callback = run.kept_value(function.registered().callback);
                    let result = run.call_function(callback, &[keys, arguments]);
                    answer(run, result, &protocol, reply)
                });
                (result, run.has_changed_state())
            })
        };
        let result = if has_global_lock {
            let collect = |memory: &mut Memory| libraries::collect(engine, &library.program, memory);
            library.state.on_original(run_in, collect).unwrap_or_else(|| {
                reply.error(&script::CALL_NOT_ALLOWED);
                Ok(Outcome::Failed { is_counted: false })
            })
        } else {
            library.state.on_copy(thread, run_in).unwrap_or(Err(Stop::NeedsGlobalLock))
        };
        self.finish(result, host)
    }

    fn finish(&mut self, result: Result<Outcome, Stop>, host: &mut dyn Host) -> Result<Outcome, Ended> {
        self.buffers.release();
        if let Err(Stop::NeedsGlobalLock) = result {
            host.rerun_with_global_lock();
        }
        result.map_err(|_| Ended)
    }
}

/// Why a run does not count.
enum Stop {
    /// The host has ended it.
    Ended,
    /// It would change state that outlives it.
    NeedsGlobalLock,
}

/// The state that outlives a run: the settings of `cjson`, and the random sequence.
struct Lasting<'l> {
    json: &'l SharedJson,
    drawn: &'l mut Drawn,
    has_global_lock: bool,
    is_provisional: bool,
}

impl<'l> Lasting<'l> {
    fn new(host: &dyn Host, json: &'l SharedJson, drawn: &'l mut Drawn) -> Self {
        if !host.shares_rollback() {
            *drawn = Drawn::default();
        }
        Lasting { json, drawn, has_global_lock: host.has_global_lock(), is_provisional: host.is_provisional() }
    }

    /// Runs `body` with that state, and stores what it has changed if the run counts.
    fn around(
        self,
        run: &mut Run<'_>,
        body: impl FnOnce(&mut Run<'_>) -> Result<Outcome, Ended>,
    ) -> Result<Outcome, Stop> {
        let settings = self.json.get();
        run.json = settings;
        run.random.join(*self.drawn);
        if !self.has_global_lock {
            run.end_on_change();
        }
        let result = body(run);
        let changes_settings = result.is_ok() && run.json != settings;
        // Other clients would draw the seeded numbers before the transaction's next script.
        let seeds_early = self.is_provisional && run.random.is_seeded();
        let result = match !self.has_global_lock && (changes_settings || seeds_early || run.has_changed_state()) {
            true => Err(Stop::NeedsGlobalLock),
            false => result.map_err(|Ended| Stop::Ended),
        };
        if result.is_err() {
            run.random.rollback();
            return result;
        }
        *self.drawn = run.random.commit();
        if changes_settings {
            self.json.set(run.json);
        }
        result
    }
}

impl Call<'_> {
    /// Keys and arguments as the script sees them.
    fn tables(&self, run: &mut Run<'_>) -> (Value, Value) {
        let mut table = |from: usize, to: usize| {
            let table = run.make_table(to - from, 0);
            for at in from..to {
                let text = run.text(self.arguments.at(at));
                run.set_element(table, at - from + 1, text);
            }
            table
        };
        (table(0, self.keys), table(self.keys, self.arguments.len()))
    }
}

/// Writes what a run has come to.
fn answer(
    run: &mut Run<'_>,
    result: Result<Value, Thrown>,
    protocol: &Cell<Proto>,
    reply: &mut Reply,
) -> Result<Outcome, Ended> {
    let start = reply.mark();
    let Ok(value) = result else { return failure::write(run, reply) };
    if to_reply::write(run, value, protocol.get(), reply).is_err() {
        reply.truncate(start);
        return failure::write(run, reply);
    }
    if reply.error_since(start).is_none() {
        return Ok(Outcome::Done);
    }
    Ok(Outcome::Failed { is_counted: run.field(value, "ignore_error_stats_update") == Value::TRUE })
}
