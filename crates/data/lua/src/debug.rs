//! What a debugger sees of a run.
//!
//! A script that is compiled to be debugged ([`Script::compile_to_debug`](crate::Script::compile_to_debug)) has an instruction at each
//! of its statements, which tells the host the line ([`Host::line`]), and knows where its variables are. All other scripts have
//! neither, and pay nothing.

use crate::code::{Local, Name};
use crate::host::Host;
use crate::library::{compile_text, protected};
use crate::run::{Frame, Run, Thrown};
use crate::value::Value;

/// What a host wants at a line.
#[derive(Debug)]
pub enum Wish {
    /// The program goes on.
    Go,
    /// The program gets this error.
    Fail(&'static str),
    /// The run ends ([`Run::end`]).
    End,
    /// This text is run as a program of its own, and [`Host::evaluated`] hears what it gives; then the host is asked again.
    Evaluate(Vec<u8>),
}

/// Where a run is: how many functions are under way, and the instruction in the last of them.
pub type Place = (usize, u32);

impl Run<'_> {
    /// The program has come to a line.
    #[cold]
    pub(crate) fn reach(&mut self, line: u32) -> Result<(), Thrown> {
        loop {
            match self.ask_host(|host, run| host.line(run, line)) {
                None | Some(Wish::Go) => return Ok(()),
                Some(Wish::Fail(message)) => {
                    let message = self.text(message.as_bytes());
                    return Err(self.throw(message));
                }
                Some(Wish::End) => return Err(self.end()),
                Some(Wish::Evaluate(text)) => {
                    let result = self.evaluate(&text)?;
                    self.ask_host(|host, run| host.evaluated(run, result));
                }
            }
        }
    }

    fn ask_host<T>(&mut self, question: impl FnOnce(&mut dyn Host, &mut Self) -> T) -> Option<T> {
        let host = self.host.take()?;
        let answer = question(host, self);
        self.host = Some(host);
        Some(answer)
    }

    /// The value of an expression, or the first result of a program; or what was thrown, and a syntax error's text. It has variables
    /// of its own.
    fn evaluate(&mut self, text: &[u8]) -> Result<Result<Value, Vec<u8>>, Thrown> {
        const NAME: &[u8] = b"ldb_eval";
        let function =
            match compile_text(self, &[b"return ", text].concat(), NAME).or_else(|_| compile_text(self, text, NAME)) {
                Ok(function) => function,
                Err(e) => return Ok(Err([b"Error compiling code: ", &e.text(NAME)[..]].concat())),
            };
        let slot = self.scratch(1);
        self.stack[slot] = function;
        Ok(match protected(self, slot, 0)? {
            Ok(0) => Ok(Value::NIL),
            Ok(_) => Ok(self.stack[slot]),
            Err(thrown) => {
                let message = if thrown.is_table() { self.field(thrown, "err") } else { thrown };
                let message = self.stringify(message);
                Err([b"<error> ", self.bytes_of(message).unwrap_or(b"(error object is no text)")].concat())
            }
        })
    }

    /// Where the program is.
    pub fn place(&self) -> Place {
        (self.frames.len(), self.pc)
    }

    fn frames_with_pc(&self) -> impl Iterator<Item = Frame> + '_ {
        let last = self.frames.last().map(|frame| Frame { pc: self.pc, ..*frame });
        last.into_iter().chain(self.frames.iter().rev().skip(1).copied())
    }

    /// The functions under way, the last one first: what its caller calls it, and the line. The program itself has no name.
    pub fn functions_under_way(&self) -> Vec<(Option<Vec<u8>>, u32)> {
        let frames: Vec<Frame> = self.frames_with_pc().collect();
        let line = |frame: &Frame| self.function(frame.function).line_at(frame.pc as usize);
        let name = |caller: &Frame| {
            let name = self.function(caller.function).name_at((caller.pc as usize).saturating_sub(1), 0);
            match name {
                Name::Unknown => b"?".to_vec(),
                Name::Local(name)
                | Name::Upvalue(name)
                | Name::Global(name)
                | Name::Field(name)
                | Name::Method(name) => self.strings.get(name).to_vec(),
            }
        };
        frames.iter().enumerate().map(|(at, frame)| (frames.get(at + 1).map(name), line(frame))).collect()
    }

    /// The local variables of a function under way, 0 being the last one, in the order in which they were declared.
    pub fn locals(&self, level: usize) -> Vec<(Vec<u8>, Value)> {
        let Some(frame) = self.frames_with_pc().nth(level) else { return Vec::new() };
        // The instruction under way is the one before.
        let in_sight = |local: &&Local| (local.from + 1..=local.to).contains(&frame.pc);
        let locals = self.function(frame.function).locals.iter().filter(in_sight);
        let value = |local: &Local| {
            let value = self.stack[frame.base as usize + usize::from(local.register)];
            if local.is_cell { self.closures.cell(value) } else { value }
        };
        locals.map(|local| (self.strings.get(local.name).to_vec(), value(local))).collect()
    }

    /// One of the image's variables, such as KEYS.
    pub fn variable(&self, number: usize) -> Value {
        self.variables[number & 3]
    }
}
