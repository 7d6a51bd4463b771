//! What the user may type while a script stands still.

use lua::{Run, Wish};
use resp::{OwnedArgs, Reply};
use structures::number;

use super::{Debugger, shown};
use crate::host::Host;

const MOST_BREAKS: usize = 64;
const UNKNOWN: &str = "<error> Unknown debugger command or wrong number of arguments.";

/// Lines around the one that is asked for.
const AROUND: i64 = 5;

const HELP: &[&str] = &[
    "Lua debugger help:",
    "[h]elp               Show this help.",
    "[s]tep               Run this line and stop at the next.",
    "[n]ext               The same as step.",
    "[c]ontinue           Run until the next breakpoint.",
    "[l]ist [line] [n]    Show the program around this line, or around another, with n lines",
    "                     before and after it.",
    "[w]hole              Show the whole program.",
    "[p]rint [name]       Show all local variables, or this one; KEYS and ARGV, too.",
    "[b]reak [line ...]   List the breakpoints, or add breakpoints at these lines.",
    "[b]reak -line        Remove the breakpoint at this line; 0 removes all.",
    "[t]race              Show a backtrace.",
    "[e]val code          Run Lua code in a separate call frame.",
    "[r]edis command      Run a command, as the script would.",
    "[m]axlen [bytes]     Truncate longer values and replies; 0 means no limit.",
    "[a]bort              End the script with an error.",
    "",
    "In the script: redis.debug(...) shows values here, redis.breakpoint() stops at the next line.",
];

impl Debugger {
    /// Does what was typed. `None`: the script goes on standing still.
    pub(super) fn obey(&mut self, run: &mut Run<'_>, host: &mut dyn Host, words: &[Vec<u8>]) -> Option<Wish> {
        let (name, rest) = words.split_first()?;
        match (&name.to_ascii_lowercase()[..], rest.len()) {
            (b"s" | b"step" | b"n" | b"next", 0) => {
                self.pass.steps = true;
                return Some(Wish::Go);
            }
            (b"c" | b"continue", 0) => return Some(Wish::Go),
            (b"a" | b"abort", 0) => return Some(Wish::Fail("script aborted for user request")),
            (b"e" | b"eval", 1..) => return Some(Wish::Evaluate(rest.join(&b' '))),
            (b"h" | b"help", 0) => HELP.iter().for_each(|line| self.tell(line)),
            (b"l" | b"list", ..=2) => {
                let number = |at: usize| rest.get(at).and_then(|word| number::parse_i64(word));
                let line = number(0).filter(|line| *line > 0).unwrap_or(i64::from(self.pass.line));
                self.list(line, number(1).unwrap_or(AROUND));
            }
            (b"w" | b"whole", 0) => self.list(1, i64::MAX),
            (b"p" | b"print", 0) => self.print_all(run),
            (b"p" | b"print", 1) => self.print(run, &rest[0]),
            (b"b" | b"break", 0) => self.show_breaks(),
            (b"b" | b"break", _) => rest.iter().for_each(|word| self.set_break(word)),
            (b"t" | b"trace", 0) => self.trace(run),
            (b"r" | b"redis" | b"v" | b"valkey" | b"server", 1..) => self.run_command(host, rest),
            (b"m" | b"max" | b"maxlen", ..=1) => self.set_most(rest.first()),
            _ => self.tell(UNKNOWN),
        }
        None
    }

    fn list(&mut self, line: i64, around: i64) {
        for number in 1..=self.source.len() as u32 {
            if (i64::from(number) - line).abs() <= around {
                self.say_source(number);
            }
        }
    }

    fn print_all(&mut self, run: &mut Run<'_>) {
        let locals = run.locals(0);
        if locals.is_empty() {
            self.tell("No local variables in the current context.");
        }
        for (name, value) in locals {
            let line = [b"<value> ", &name[..], b" = ", &shown::value(run, value)[..]].concat();
            self.say_short(line);
        }
    }

    /// The innermost variable of this name, wherever it is.
    fn print(&mut self, run: &mut Run<'_>, name: &[u8]) {
        let depth = run.functions_under_way().len();
        let find = |level| run.locals(level).into_iter().rev().find(|(local, _)| local == name).map(|(_, value)| value);
        let value = (0..depth).find_map(find).or_else(|| match name {
            b"KEYS" => Some(run.variable(0)),
            b"ARGV" => Some(run.variable(1)),
            _ => None,
        });
        match value {
            Some(value) => {
                let line = [b"<value> ", &shown::value(run, value)[..]].concat();
                self.say_short(line);
            }
            None => self.tell("No such variable."),
        }
    }

    fn show_breaks(&mut self) {
        if self.pass.breaks.is_empty() {
            return self.tell("No breakpoints set. Use 'b <line>' to add one.");
        }
        self.tell(&format!("{} breakpoints set:", self.pass.breaks.len()));
        self.pass.breaks.clone().into_iter().for_each(|line| self.say_source(line));
    }

    fn set_break(&mut self, word: &[u8]) {
        let breaks = &mut self.pass.breaks;
        let line = number::parse_i64(word);
        let is_there =
            |line: i64| u32::try_from(line).ok().filter(|line| (1..=self.source.len()).contains(&(*line as usize)));
        match line {
            None => self.tell(&format!("Invalid argument:'{}'", String::from_utf8_lossy(word))),
            Some(0) => {
                breaks.clear();
                self.tell("All breakpoints removed.");
            }
            Some(line) if line < 0 => {
                let before = breaks.len();
                breaks.retain(|set| i64::from(*set) != line.saturating_neg());
                let is_gone = breaks.len() < before;
                self.tell(if is_gone { "Breakpoint removed." } else { "No breakpoint in the specified line." });
            }
            Some(_) if breaks.len() >= MOST_BREAKS => self.tell("Too many breakpoints set."),
            Some(line) => match is_there(line) {
                Some(number) => {
                    if !breaks.contains(&number) {
                        breaks.push(number);
                    }
                    self.list(line, 1);
                }
                None => self.tell("Wrong line number."),
            },
        }
    }

    fn trace(&mut self, run: &Run<'_>) {
        for (level, (name, line)) in run.functions_under_way().into_iter().enumerate() {
            let place = if level == 0 { &b"In "[..] } else { b"From " };
            self.say([place, name.as_deref().unwrap_or(b"top level"), b":"].concat());
            self.say_source(line);
        }
    }

    fn run_command(&mut self, host: &mut dyn Host, words: &[Vec<u8>]) {
        let mut reply = Reply::new(resp::Proto::Resp2);
        self.pass.steps = true;
        // If the run is to end, it ends at its next step.
        let _ = self.call(OwnedArgs::from_slices(words).as_args(), host, &mut reply);
        self.pass.steps = false;
    }

    fn set_most(&mut self, word: Option<&Vec<u8>>) {
        const LEAST: usize = 60;
        let Some(word) = word else { return self.tell(&format!("Current maxlen is {}", self.pass.most_shown)) };
        self.pass.has_hinted = true;
        match number::parse_i64(word).and_then(|most| usize::try_from(most).ok()) {
            None => self.tell("<error> Invalid maxlen value."),
            Some(0) => {
                self.pass.most_shown = 0;
                self.tell("<value> replies are not truncated.");
            }
            Some(most) => {
                self.pass.most_shown = most.max(LEAST);
                self.tell(&format!("<value> replies are truncated at {} bytes.", self.pass.most_shown));
            }
        }
    }
}
