//! What people see while it works: in a terminal a line that turns until its step is done, elsewhere plain lines.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use inspect::text::shown;

use crate::error::{Error, Result};

/// How often the mark in front of a line turns.
pub const TURN: Duration = Duration::from_millis(100);

/// How often a line tells how far a step is, where no line can be written over.
const NEXT_LINE: Duration = Duration::from_secs(2);

/// The step that is under way.
#[derive(Default)]
pub struct Screen {
    /// In a terminal.
    bar: Option<ProgressBar>,
    step: String,
    last: String,
    /// When a line was written last.
    written: Option<Instant>,
}

impl Screen {
    /// A step begins.
    pub fn begin(&mut self, step: &str) {
        self.step = shown(step);
        self.last.clear();
        self.written = Some(Instant::now());
        if !io::stderr().is_terminal() {
            return self.line(&self.step);
        }
        let bar = ProgressBar::new_spinner().with_style(spinner('✔')).with_message(self.step.clone());
        bar.enable_steady_tick(TURN);
        self.bar = Some(bar);
    }

    /// How far the step is.
    pub fn progress(&mut self, state: &str) {
        let state = shown(state);
        if state == self.last {
            return;
        }
        match &self.bar {
            Some(bar) => bar.set_message(format!("{}: {state}", self.step)),
            None if self.written.is_some_and(|written| written.elapsed() < NEXT_LINE) => return,
            None => {
                self.line(&format!("  {state}"));
                self.written = Some(Instant::now());
            }
        }
        self.last = state;
    }

    /// Something that shall stay to be read: a pause that was measured, what was compared.
    pub fn tell(&mut self, line: &str) {
        let line = format!("  {}", shown(line));
        match &self.bar {
            Some(bar) => bar.suspend(|| self.line(&line)),
            None => self.line(&line),
        }
    }

    /// The step is over.
    pub fn end(&mut self, is_well: bool) {
        if let Some(bar) = self.bar.take() {
            if !is_well {
                bar.set_style(spinner('✘'));
            }
            bar.finish_with_message(self.step.clone());
        }
    }

    /// Nobody may be there to read it; the work goes on.
    fn line(&self, line: &str) {
        let _ = writeln!(io::stdout(), "{line}");
    }
}

/// It turns until it becomes the mark of its end.
pub fn spinner(end: char) -> ProgressStyle {
    ProgressStyle::default_spinner().tick_chars(&format!("⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏{end}"))
}

/// Writes to standard output; nobody reading any more is a reason to stop, as long as nothing has begun.
pub fn print(text: &str) -> Result<()> {
    let mut stdout = io::stdout().lock();
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    written.map_err(Error::Output)
}

/// Prints a line that may contain text from a server.
pub fn say(line: &str) -> Result<()> {
    print(&format!("{}\n", shown(line)))
}

/// Asks for a `yes`; nobody says it where there is no terminal.
pub fn agrees(question: &str) -> bool {
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() || print(question).is_err() {
        return false;
    }
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).is_ok() && answer.trim() == "yes"
}
