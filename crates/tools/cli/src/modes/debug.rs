//! `--ldb --eval`: runs a script under the [debugger](crate::debugger).

use std::path::PathBuf;

use crate::debugger::engine;
use crate::failure::{Failure, fatal};
use crate::repl::{self, Leave};
use crate::screen;
use crate::session::{Debugger, Session};

const BANNER: &str = "Lua debugging session started, please use:\n\
                      quit    -- End the session.\n\
                      restart -- Restart the script in debug mode again.\n\
                      help    -- Show Lua script debugging commands.\n";

/// Returns the exit code.
pub fn run(session: &mut Session, file: PathBuf, words: Vec<Vec<u8>>, sync: bool) -> Result<i32, Failure> {
    let mut input = None;
    loop {
        screen::print_line(BANNER)?;
        let script = crate::oneshot::read_script(&file)?;
        session.connect(true).map_err(|_| Failure::Exit(1))?;
        let mode: &[u8] = if sync { b"sync" } else { b"yes" };
        let mut answer = session.call(&[&b"SCRIPT"[..], b"DEBUG", mode, &engine(&script)])?;
        if answer.as_error().is_some() {
            // Servers that do not know engines refuse the word.
            answer = session.call(&[&b"SCRIPT"[..], b"DEBUG", mode])?;
        }
        if let Some(text) = answer.as_error() {
            return Err(fatal(format_args!("Error: {}", String::from_utf8_lossy(text))));
        }
        session.debugger = Debugger { armed: true, sync, can_restart: true, ..Debugger::default() };
        session.issue(&crate::oneshot::eval_command(script, words.clone()), 1)?;
        if session.debugger.ended {
            session.debugger.ended = false;
            screen::print_line("Eval debugging session can't start:")?;
            return session.read_reply(false).map(|_| 0);
        }
        match repl::converse(session, &mut input)? {
            Leave::With(code) => return Ok(code),
            Leave::Restart => screen::print_line("")?,
        }
    }
}
