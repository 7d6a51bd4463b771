//! The terminal while it belongs to us: another screen, no echo, keys one by one. It is given back as it was, however we leave.

use std::io::{self, IsTerminal, Write};
use std::time::Instant;

use crossterm::event::{self, Event};
use crossterm::{cursor, execute, terminal};

use super::table::{Line, Style};

const KEYS: &str = " q quit   h help   Tab view   o sort   r reverse   Up Down scroll";

pub struct Screen {
    has_colours: bool,
}

impl Screen {
    /// The error says why there can be none.
    pub fn open() -> Result<Screen, String> {
        let is_dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
        if !io::stdout().is_terminal() || !io::stdin().is_terminal() || is_dumb {
            return Err("not a terminal; use --once for plain text output".to_owned());
        }
        terminal::enable_raw_mode().map_err(|error| error.to_string())?;
        let screen = Screen { has_colours: std::env::var_os("NO_COLOR").is_none() };
        execute!(io::stdout(), terminal::EnterAlternateScreen, cursor::Hide).map_err(|error| error.to_string())?;
        Ok(screen)
    }

    /// Columns and lines for a picture; the last line has the keys.
    pub fn size(&self) -> (usize, usize) {
        let (columns, lines) = whole();
        (columns, lines.saturating_sub(1))
    }

    pub fn show(&self, lines: &[Line]) -> io::Result<()> {
        let (columns, height) = whole();
        let text = self.frame(lines, columns, height);
        let mut out = io::stdout().lock();
        out.write_all(text.as_bytes())?;
        out.flush()
    }

    /// Draws over what is there, each line to its end, so that nothing flickers.
    fn frame(&self, lines: &[Line], columns: usize, height: usize) -> String {
        let mut text = String::from("\x1b[H");
        for line in lines.iter().take(height.saturating_sub(1)) {
            for (style, piece) in &line.0 {
                let code = match style {
                    Style::Plain => "",
                    Style::Bold => "\x1b[1m",
                    Style::Alarm if self.has_colours => "\x1b[1;31m",
                    Style::Alarm => "\x1b[1m",
                    Style::Bar => "\x1b[7m",
                };
                text.extend([code, piece, if code.is_empty() { "" } else { "\x1b[0m" }]);
            }
            text.push_str("\x1b[K\r\n");
        }
        text.push_str("\x1b[J");
        let keys = Line::new(Style::Plain, KEYS).clipped(columns).text();
        text.push_str(&format!("\x1b[{height};1H{keys}\x1b[K"));
        text
    }

    /// The next key or change of size; `None` when there was none until then.
    pub fn event(&self, until: Instant) -> io::Result<Option<Event>> {
        if event::poll(until.saturating_duration_since(Instant::now()))? { event::read().map(Some) } else { Ok(None) }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // Where the terminal is gone there is nothing to give back.
        let _ = execute!(io::stdout(), cursor::Show, terminal::LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

fn whole() -> (usize, usize) {
    terminal::size().map_or((80, 24), |(columns, lines)| (usize::from(columns).max(1), usize::from(lines).max(1)))
}
