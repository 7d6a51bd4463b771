//! What people see while it works: in a terminal a line that turns until its step is done, elsewhere plain lines.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use arguments::profile::Profile;
use indicatif::{ProgressBar, ProgressStyle};
use inspect::access::Access;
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

    /// Ends the current step and begins this one, unless it is the same.
    pub fn switch(&mut self, step: &str) {
        if self.step != shown(step) {
            self.end(true);
            self.begin(step);
        }
    }

    /// How far the step is.
    pub fn progress(&mut self, state: &str) {
        let state = shown(state);
        if self.step.is_empty() {
            self.begin("waiting");
        }
        if state == self.last || state == self.step {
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
        let step = std::mem::take(&mut self.step);
        if let Some(bar) = self.bar.take() {
            if !is_well {
                bar.set_style(spinner('✘'));
            }
            bar.finish_with_message(step);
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

/// With a profile, says which deployment a task is about, since the command line does not show that.
pub fn name_deployment(access: &Access) -> Result<()> {
    let profile = Profile::from_environment().map_err(Error::Usage)?.filter(|_| !access.server.is_named);
    let Some(profile) = profile else { return Ok(()) };
    let (name, address) = (profile.name().unwrap_or_else(|| "The server".to_owned()), access.server.address());
    say(&shown(&format!("Deployment: {name} at {address}, from {}", profile.files[0].display())))
}

/// Rows with aligned columns.
pub fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let line = |row: &[String; N]| String::from_iter((0..N).map(|at| format!("{:1$}  ", row[at], width(at))));
    rows.iter().map(|row| format!("{}\n", line(row).trim_end())).collect()
}
