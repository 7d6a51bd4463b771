//! `rubellite top`: what servers do, live in a terminal.
//!
//! ```text
//!   a thread for each server ─► INFO, slow log ─► Board ─► figures ─► view ─► tables ─► screen
//!        ▲                                          │                   ▲
//!        └── replicas, nodes: who is named joins ◄──┘                   └── keys
//! ```
//!
//! A server that does not answer holds up nobody: its thread waits, and its row says for how long. What is drawn is a function of
//! the board, the size and what was chosen by keys, so that `--once` and the tests print the same picture as text.

mod board;
mod durability;
mod figures;
mod health;
mod screen;
mod table;
mod view;

use std::time::{Duration, Instant};

use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

use crate::options::Request;
use crate::text::shown;
use board::Board;
use screen::Screen;
use view::{Choice, View};

/// The size of a picture for a pipe.
const PLAIN: (usize, usize) = (80, 1000);

/// How much longer than its interval a picture for a pipe waits for slow servers and for the verdict.
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs until it is left; the text is what is to be printed then. The error says why there is nothing to show.
pub fn run(request: &Request) -> Result<String, String> {
    let board = Board::open(&request.access, request.interval)
        .map_err(|server| format!("{}: {}", shown(&server.address.to_string()), server.silence()))?;
    if request.once {
        board.wait(Instant::now() + request.interval + PATIENCE);
        let lines = view::draw(&board.seats(), board.verdict().as_deref(), &Choice::default(), PLAIN);
        return Ok(lines.iter().map(|line| format!("{}\n", line.text().trim_end())).collect());
    }
    live(&board, request.interval).map(|()| String::new())
}

fn live(board: &Board, interval: Duration) -> Result<(), String> {
    let screen = Screen::open()?;
    let mut choice = Choice::default();
    loop {
        board.watch_clients(choice.view == View::Clients);
        let lines = view::draw(&board.seats(), board.verdict().as_deref(), &choice, screen.size());
        screen.show(&lines).map_err(|error| error.to_string())?;
        let until = Instant::now() + interval.min(Duration::from_secs(1));
        // A key is answered at once; everything else waits for the next figures.
        while let Some(event) = screen.event(until).map_err(|error| error.to_string())? {
            match event {
                Event::Key(key) if key.kind != KeyEventKind::Release => {
                    if !press(&mut choice, key) {
                        return Ok(());
                    }
                    break;
                }
                Event::Resize(..) => break,
                _ => {}
            }
        }
    }
}

/// Whether to go on.
fn press(choice: &mut Choice, key: KeyEvent) -> bool {
    match key.code {
        KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return false,
        KeyCode::Char('q') => return false,
        KeyCode::Esc if !choice.help => return false,
        KeyCode::Esc => choice.help = false,
        KeyCode::Char('h' | '?') => choice.help = !choice.help,
        KeyCode::Tab => choice.show(choice.view.next()),
        KeyCode::Char(digit @ '1'..='5') => choice.show(View::ALL[digit as usize - '1' as usize]),
        KeyCode::Char('o') => choice.order += 1,
        KeyCode::Char('r') => choice.reversed = !choice.reversed,
        KeyCode::Down | KeyCode::Char('j') => choice.skipped += 1,
        KeyCode::Up | KeyCode::Char('k') => choice.skipped = choice.skipped.saturating_sub(1),
        KeyCode::PageDown | KeyCode::Char(' ') => choice.skipped += 10,
        KeyCode::PageUp => choice.skipped = choice.skipped.saturating_sub(10),
        KeyCode::Home => choice.skipped = 0,
        _ => {}
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_choose_and_leave() {
        let mut choice = Choice::default();
        let mut press = |code| press(&mut choice, KeyEvent::new(code, KeyModifiers::NONE));
        assert!(press(KeyCode::Char('h')) && press(KeyCode::Esc), "the first Esc leaves the help");
        assert!(!press(KeyCode::Esc) && !press(KeyCode::Char('q')));
        assert!(press(KeyCode::Char('3')) && press(KeyCode::Down) && press(KeyCode::Char('o')));
        assert_eq!((choice.view, choice.skipped, choice.order), (View::Commands, 1, 1));
        super::press(&mut choice, KeyEvent::new(KeyCode::Tab, KeyModifiers::NONE));
        assert_eq!((choice.view, choice.skipped, choice.order), (View::Slow, 0, 0));
        assert!(!super::press(&mut choice, KeyEvent::new(KeyCode::Char('c'), KeyModifiers::CONTROL)));
    }
}
