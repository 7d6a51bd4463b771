//! One run's side of the border: it answers what scripts ask of the server.

use std::cell::Cell;

use lua::{Arguments, Run, Thrown, Value, Wish};
use newtypes::LogLevel;
use resp::error::{Error, script};
use resp::{Proto, Reply, double};

use crate::debugger::Debugger;
use crate::host::Host;
use crate::register::{self, Registered};
use crate::request::Request;
use crate::server_table::{self as table, throw, until_zero};
use crate::to_lua;

/// The most that the arguments of one command may take together, unless the memory limit is lower. Arguments can repeat a string, so
/// they can take far more than the script's heap.
const MOST_BYTES: usize = 1 << 30;
/// The arguments are measured once a request is longer than this.
const LONG: usize = 64 << 10;

/// A larger buffer is freed at the end of a run.
const KEPT: usize = 64 << 10;

/// Buffers that stay from run to run.
pub struct Buffers {
    request: Request,
    reply: Reply,
    /// The longest reply that `reply` has held.
    longest_reply: usize,
}

impl Default for Buffers {
    fn default() -> Self {
        Buffers { request: Request::default(), reply: Reply::new(Proto::Resp2), longest_reply: 0 }
    }
}

/// See the head of this file.
pub struct Session<'s> {
    pub host: &'s mut dyn Host,
    pub buffers: &'s mut Buffers,
    /// The protocol's version in which the script hears replies and gives its own.
    pub protocol: &'s Cell<Proto>,
    /// Where functions are registered while a library is loaded.
    pub registered: Option<&'s mut Vec<Registered>>,
    /// What is logged has been logged before.
    pub is_silent: bool,
    /// Who looks on.
    pub debugger: Option<&'s mut Debugger>,
}

impl lua::Host for Session<'_> {
    fn answer(&mut self, run: &mut Run<'_>, request: u32, arguments: Arguments) -> Result<usize, Thrown> {
        match request {
            table::CALL => self.call(run, arguments, true),
            table::PCALL => self.call(run, arguments, false),
            table::WRITE_LOG => self.log(run, arguments),
            table::SET_RESP => self.set_protocol(run, arguments),
            table::SET_REPL => self.set_replication(run, arguments),
            table::ACL_CHECK => self.check_rights(run, arguments),
            table::BREAKPOINT => {
                let is_debugged = self.debugger.as_mut().map(|debugger| debugger.stop_at_next()).is_some();
                run.give(arguments, Value::boolean(is_debugged))
            }
            table::DEBUG => {
                if let Some(debugger) = &mut self.debugger {
                    debugger.hear(run, arguments);
                }
                Ok(0)
            }
            _ => match &mut self.registered {
                Some(registered) => register::register(run, arguments, registered),
                None if request == table::REGISTER_FUNCTION => Err(register::too_late(run)),
                None => Err(run.throw_text("attempt to call field 'register_function' (a nil value)")),
            },
        }
    }

    fn clock(&mut self) -> f64 {
        self.host.clock()
    }

    fn line(&mut self, run: &mut Run<'_>, line: u32) -> Wish {
        match &mut self.debugger {
            Some(debugger) => debugger.reach(run, line, self.host),
            None => Wish::Go,
        }
    }

    fn evaluated(&mut self, run: &mut Run<'_>, result: Result<Value, Vec<u8>>) {
        if let Some(debugger) = &mut self.debugger {
            debugger.show_result(run, result);
        }
    }

    fn go_on(&mut self) -> bool {
        self.host.go_on().is_ok()
    }
}

impl Session<'_> {
    /// `redis.call`, which throws errors, and `redis.pcall`, which returns them.
    fn call(&mut self, run: &mut Run<'_>, arguments: Arguments, throws: bool) -> Result<usize, Thrown> {
        if let Err(error) = self.buffers.take(run, arguments)? {
            let error = table::error_table(run, error.text());
            return if throws { Err(run.throw(error)) } else { run.give(arguments, error) };
        }
        let Buffers { request, reply, longest_reply } = &mut *self.buffers;
        reply.bytes.clear();
        reply.proto = self.protocol.get();
        (reply.limit, reply.is_strict, reply.is_cut) = (run.longest_string(), true, false);
        let args = request.args();
        let result = match &mut self.debugger {
            Some(debugger) => debugger.call(args, self.host, reply),
            None => self.host.call(args, reply),
        };
        *longest_reply = reply.len().max(*longest_reply);
        if result.is_err() {
            return Err(run.end());
        }
        if reply.is_cut {
            return Err(run.out_of_memory());
        }
        run.afford(reply.len())?;
        let is_error = reply.error_at(0).is_some();
        let value = to_lua::read(run, reply)?;
        if is_error && throws { Err(run.throw(value)) } else { run.give(arguments, value) }
    }

    fn check_rights(&mut self, run: &mut Run<'_>, arguments: Arguments) -> Result<usize, Thrown> {
        if let Err(error) = self.buffers.take(run, arguments)? {
            return Err(throw(run, &error));
        }
        match self.host.may_run(self.buffers.request.args()) {
            Some(answer) => run.give(arguments, Value::boolean(answer)),
            None => Err(throw(run, &script::ACL_CHECK_COMMAND)),
        }
    }

    fn log(&mut self, run: &mut Run<'_>, arguments: Arguments) -> Result<usize, Thrown> {
        if arguments.count < 2 {
            return Err(throw(run, &script::LOG_ARGUMENTS));
        }
        let Some(level) = run.to_number(run.argument(arguments, 0)) else {
            return Err(throw(run, &script::LOG_LEVEL_TYPE));
        };
        let level = match level as i64 {
            0 => LogLevel::Debug,
            1 => LogLevel::Verbose,
            2 => LogLevel::Notice,
            3 => LogLevel::Warning,
            _ => return Err(throw(run, &script::LOG_LEVEL)),
        };
        let mut line = Vec::new();
        for at in 1..arguments.count {
            let value = run.argument(arguments, at);
            let text = if value.is_number() { run.shown(value)? } else { value };
            if let Some(text) = run.bytes_of(text) {
                if !line.is_empty() {
                    line.push(b' ');
                }
                // A line break would let a script forge a line of the server's log.
                line.extend(until_zero(text).iter().map(|&byte| if b"\r\n".contains(&byte) { b' ' } else { byte }));
            }
            if line.len() > run.longest_string() {
                return Err(run.out_of_memory());
            }
        }
        if !self.is_silent {
            self.host.log(level, &line);
        }
        Ok(0)
    }

    fn set_protocol(&mut self, run: &mut Run<'_>, arguments: Arguments) -> Result<usize, Thrown> {
        if arguments.count != 1 {
            return Err(throw(run, &script::RESP_ARGUMENTS));
        }
        self.protocol.set(match whole(run, arguments) {
            2 => Proto::Resp2,
            3 => Proto::Resp3,
            _ => return Err(throw(run, &script::RESP_VERSION)),
        });
        Ok(0)
    }

    fn set_replication(&mut self, run: &mut Run<'_>, arguments: Arguments) -> Result<usize, Thrown> {
        if arguments.count != 1 {
            return Err(throw(run, &script::REPL_ARGUMENTS));
        }
        let flags = whole(run, arguments);
        if flags & !3 != 0 {
            return Err(throw(run, &script::REPL_FLAGS));
        }
        self.host.log_effects(flags != 0);
        Ok(0)
    }
}

/// The first argument as a whole number; 0 for what is no number.
fn whole(run: &Run<'_>, arguments: Arguments) -> i64 {
    run.to_number(run.argument(arguments, 0)).unwrap_or(0.0) as i64
}

#[cold]
fn are_too_long(run: &Run<'_>, arguments: Arguments) -> bool {
    let length = |at| run.bytes_of(run.argument(arguments, at)).map_or(0, <[u8]>::len);
    (0..arguments.count).map(length).sum::<usize>() > MOST_BYTES.min(run.memory_limit)
}

impl Buffers {
    /// The memory that they hold, roughly.
    pub fn bytes(&self) -> usize {
        self.request.capacity() + self.longest_reply
    }

    /// Frees what a run has grown, and the reference that the last reply may hold to a long value.
    pub fn release(&mut self) {
        self.reply.bytes.clear();
        if self.request.capacity().max(self.longest_reply) > KEPT {
            *self = Buffers::default();
        }
    }

    /// Makes a request of the arguments on the stack, straight from there. The inner error is one that the script may catch.
    fn take(&mut self, run: &mut Run<'_>, arguments: Arguments) -> Result<Result<(), Error>, Thrown> {
        if arguments.count == 0 {
            return Ok(Err(script::CALL_NO_ARGS));
        }
        let (request, mut unmeasured) = (&mut self.request, LONG);
        request.begin(arguments.count);
        for &value in run.arguments(arguments) {
            let Some(text) = run.bytes_of(value) else {
                if let Err(error) = push_number(request, value) {
                    return Ok(Err(error));
                }
                continue;
            };
            if request.size() + text.len() > unmeasured {
                if are_too_long(run, arguments) {
                    return Err(run.too_large("the command's arguments are too long"));
                }
                unmeasured = usize::MAX;
            }
            request.push(text);
        }
        Ok(Ok(()))
    }
}

#[inline(never)]
fn push_number(request: &mut Request, value: Value) -> Result<(), Error> {
    let Some(number) = value.as_number() else { return Err(script::CALL_ARG_TYPE) };
    // Adding nothing takes the sign from a zero.
    request.push(double::format(number + 0.0).as_bytes());
    Ok(())
}
