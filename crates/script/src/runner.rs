//! Runs scripts and functions: one runner for each thread.

use std::cell::Cell;

use lua::{JsonSettings, Run, Task, Thrown, Value};
use resp::error::script;
use resp::{Args, Proto, Reply};

use crate::debugger::Debugger;
use crate::failure;
use crate::host::{Ended, Host};
use crate::json::SharedJson;
use crate::libraries::Function;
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

/// The memory of a thread's scripts.
#[derive(Default)]
pub struct Runner {
    memory: lua::Memory,
    buffers: Buffers,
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
        let mut json = None;
        let result = self.memory.run(task, |run| {
            if let Some(state) = replayed {
                run.random.replay_from(state);
            }
            carry_over(run, &engine.script_json, &mut json, |run| {
                let (keys, arguments) = call.tables(run);
                run.set_variable(0, keys);
                run.set_variable(1, arguments);
                let result = run.main();
                answer(run, result, &protocol, reply)
            })
        });
        self.buffers.release();
        // As in Redis, where the debugger runs in a forked process, a debugged script leaves the settings alone.
        if let Some(settings) = json.filter(|_| replayed.is_none()) {
            host.require_global_lock()?;
            engine.script_json.set(settings);
        }
        result
    }

    /// Calls a function of a library, in the same way. No two functions of a library may be called at once: the caller has
    /// everything for itself, and a function that calls another one is refused.
    pub fn call(
        &mut self,
        function: &Function,
        call: Call<'_>,
        host: &mut dyn Host,
        reply: &mut Reply,
    ) -> Result<Outcome, Ended> {
        let protocol = Cell::new(Proto::Resp2);
        let mut session = Session {
            host,
            buffers: &mut self.buffers,
            protocol: &protocol,
            registered: None,
            is_silent: false,
            debugger: None,
        };
        let library = &function.library;
        let task = Task { host: Some(&mut session), ..Task::new(&library.engine.functions, &library.program) };
        let Some(mut memory) = library.memory.try_lock() else {
            reply.error(&script::CALL_NOT_ALLOWED);
            return Ok(Outcome::Failed { is_counted: false });
        };
        let engine = &library.engine;
        let task = Task { memory: call.memory, depth: call.depth, random: Some(&engine.random), ..task };
        let mut json = None;
        let result = memory.go_on(task, |run| {
            carry_over(run, &engine.function_json, &mut json, |run| {
                let (keys, arguments) = call.tables(run);
                let callback = run.kept_value(function.registered().callback);
                let result = run.call_function(callback, &[keys, arguments]);
                answer(run, result, &protocol, reply)
            })
        });
        self.buffers.release();
        if let Some(settings) = json {
            engine.function_json.set(settings);
        }
        result
    }
}

/// Runs `body` with the state that outlives a run. `changed` gets the settings of `cjson` if the run counts and has changed them.
fn carry_over(
    run: &mut Run<'_>,
    json: &SharedJson,
    changed: &mut Option<JsonSettings>,
    body: impl FnOnce(&mut Run<'_>) -> Result<Outcome, Ended>,
) -> Result<Outcome, Ended> {
    let before = json.get();
    run.json = before;
    let result = body(run);
    if result.is_ok() {
        run.random.commit();
        *changed = Some(run.json).filter(|after| *after != before);
    } else {
        run.random.rollback();
    }
    result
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
        return Err(Ended);
    }
    if reply.error_since(start).is_none() {
        return Ok(Outcome::Done);
    }
    Ok(Outcome::Failed { is_counted: run.field(value, "ignore_error_stats_update") == Value::TRUE })
}
