//! The debugger of scripts: stops, breakpoints, variables, as `redis-cli --ldb` knows them.
//!
//! Question: how is a script stopped in the middle for minutes, when nobody else may wait for it? It is not stopped. Each word that the
//! user types runs it again from its start to the place where the next word is needed, and all that it has done is taken back:
//!
//! ```text
//!   typed:  step        run: … line 1 (step) line 2 ■                     the lines from the last word on are the answer
//!           print a     run: … line 1 (step) line 2 (print a) ■
//!           continue    run: … line 1 (step) line 2 (print a) (continue) … line 9 ■
//! ```
//!
//! So a session is a list of words and of the replies that the script has heard: it hears the same ones again, whatever has become of
//! the data meanwhile, and so comes to the same places. Its commands are carried out each time, for those that follow.
//!
//! The peers copy the whole process for a session, which sees the data as they were when it began.
//!
//! Costs: a script that has come to its millionth line does that for each word.

mod commands;
mod shown;

use lua::{Arguments, Place, Run, Value, Wish};
use resp::{Args, Reply};

use crate::host::{Ended, Host};

/// Longer values and replies are cut.
const MOST_SHOWN: usize = 256;

/// See the head of this file.
pub struct Debugger {
    source: Vec<Vec<u8>>,
    /// What the user has typed so far.
    typed: Vec<Vec<Vec<u8>>>,
    /// What the script has heard so far.
    replies: Vec<Vec<u8>>,
    /// Where its random numbers began.
    pub(crate) random: Option<u64>,
    pass: Pass,
}

/// One run from the start to where the next word is needed.
#[derive(Default)]
struct Pass {
    typed: usize,
    replies: usize,
    /// It stops at the next line.
    steps: bool,
    /// The script wants to stop there.
    is_asked: bool,
    breaks: Vec<u32>,
    line: u32,
    /// Where it was when it was last looked at.
    last: Option<(Place, u32)>,
    /// It stands still.
    is_stopped: bool,
    /// What the user wants to know is run.
    is_evaluating: bool,
    /// The next word is needed.
    waits: bool,
    most_shown: usize,
    has_hinted: bool,
    output: Vec<Vec<u8>>,
}

impl Debugger {
    pub fn new(text: &[u8]) -> Self {
        let end = text.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n')).map_or(0, |last| last + 1);
        let source = text[..end].split(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
        Debugger { source, typed: Vec::new(), replies: Vec::new(), random: None, pass: Pass::default() }
    }

    /// Takes the next word of the user; the next run obeys it.
    pub fn take(&mut self, words: Args<'_>) {
        self.typed.push(words.iter().map(<[u8]>::to_vec).collect());
    }

    /// A run begins.
    pub(crate) fn begin(&mut self) {
        self.pass = Pass { steps: true, most_shown: MOST_SHOWN, ..Pass::default() };
    }

    /// Whether the run has ended because the next word is needed, and not at the script's end.
    pub fn waits(&self) -> bool {
        self.pass.waits
    }

    /// What the user is told: a line each.
    pub fn answer(&mut self, reply: &mut Reply) {
        let lines = std::mem::take(&mut self.pass.output);
        reply.array(lines.len());
        lines.iter().for_each(|line| reply.status_bytes(line));
    }

    /// The script is over.
    pub fn end(&mut self) {
        self.say(b"<endsession>".to_vec());
    }

    fn say(&mut self, mut line: Vec<u8>) {
        line.iter_mut().filter(|byte| matches!(byte, b'\r' | b'\n')).for_each(|byte| *byte = b' ');
        self.pass.output.push(line);
    }

    fn tell(&mut self, line: &str) {
        self.say(line.as_bytes().to_vec());
    }

    /// Says something that may be long.
    fn say_short(&mut self, mut line: Vec<u8>) {
        let most = self.pass.most_shown;
        let is_long = most > 0 && line.len() > most;
        if is_long {
            line.truncate(most);
            line.extend_from_slice(b" ...");
        }
        self.say(line);
        if is_long && !std::mem::replace(&mut self.pass.has_hinted, true) {
            self.tell("<hint> The above reply was trimmed. Use 'maxlen 0' to disable trimming.");
        }
    }

    fn say_source(&mut self, number: u32) {
        let mark = match (number == self.pass.line, self.pass.breaks.contains(&number)) {
            (true, true) => "->#",
            (true, false) => "-> ",
            (false, true) => "  #",
            (false, false) => "   ",
        };
        let text = (number as usize).checked_sub(1).and_then(|at| self.source.get(at));
        let text = text.map_or(&b"<out of range source code line>"[..], |text| text);
        self.say([format!("{mark}{number:<3} ").as_bytes(), text].concat());
    }

    /// The script has come to a line, or goes on standing there.
    pub(crate) fn reach(&mut self, run: &mut Run<'_>, line: u32, host: &mut dyn Host) -> Wish {
        if self.pass.is_evaluating {
            return Wish::Go;
        }
        if !self.pass.is_stopped {
            let (depth, pc) = run.place();
            let before = self.pass.last.replace(((depth, pc), line));
            // A line of several statements is one place, a loop within one line is many.
            let is_same =
                before.is_some_and(|((depth_then, then), was)| was == line && depth_then == depth && pc > then);
            self.pass.line = line;
            let reason = match &self.pass {
                _ if is_same => return Wish::Go,
                pass if pass.is_asked => "redis.breakpoint() called",
                pass if pass.breaks.contains(&line) => "break point",
                pass if pass.steps => "step over",
                _ => return Wish::Go,
            };
            (self.pass.steps, self.pass.is_asked, self.pass.is_stopped) = (false, false, true);
            self.tell(&format!("* Stopped at {line}, stop reason = {reason}"));
            self.say_source(line);
        }
        loop {
            let Some(words) = self.typed.get(self.pass.typed).cloned() else {
                self.pass.waits = true;
                return Wish::End;
            };
            self.pass.typed += 1;
            self.pass.output.clear();
            if let Some(wish) = self.obey(run, host, &words) {
                self.pass.is_evaluating = matches!(wish, Wish::Evaluate(_));
                self.pass.is_stopped = self.pass.is_evaluating;
                return wish;
            }
        }
    }

    /// What became of the text that the user wanted to be run.
    pub(crate) fn show_result(&mut self, run: &mut Run<'_>, result: Result<Value, Vec<u8>>) {
        self.pass.is_evaluating = false;
        match result {
            Ok(value) => self.say_short([b"<retval> ", &shown::value(run, value)[..]].concat()),
            Err(message) => self.say(message),
        }
    }

    /// `redis.breakpoint()`
    pub(crate) fn stop_at_next(&mut self) {
        self.pass.is_asked = true;
    }

    /// `redis.debug(…)`
    pub(crate) fn hear(&mut self, run: &mut Run<'_>, arguments: Arguments) {
        let mut line = format!("<debug> line {}:", self.pass.line).into_bytes();
        for at in 0..arguments.count {
            line.extend_from_slice(if at == 0 { b" " } else { b", " });
            let value = run.argument(arguments, at);
            line.extend_from_slice(&shown::value(run, value));
        }
        self.say(line);
    }

    /// Runs a command of the script, which hears what it has heard the last time.
    pub(crate) fn call(&mut self, args: Args<'_>, host: &mut dyn Host, reply: &mut Reply) -> Result<(), Ended> {
        if self.pass.steps {
            self.say(shown::command(args));
        }
        host.call(args, reply)?;
        match self.replies.get(self.pass.replies) {
            Some(heard) => {
                reply.bytes.clear();
                reply.raw(heard);
            }
            None => self.replies.push(reply.bytes.copy_from(0)),
        }
        self.pass.replies += 1;
        if self.pass.steps {
            self.say_short([b"<reply> ", &shown::reply(reply)[..]].concat());
        }
        Ok(())
    }
}
