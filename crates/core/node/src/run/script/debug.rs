//! SCRIPT DEBUG, and the sessions in which a client debugs a script (see [`::script::Debugger`]).
//!
//! ```text
//!   SCRIPT DEBUG YES ─► EVAL … ─► lines ─► any words ─► lines ─► … ─► <endsession>, the script's reply, the end of the connection
//!                                   └── nothing is held, nothing has changed ──┘
//! ```
//!
//! Whatever a client sends in a session is for its debugger: its EVAL is carried out once more in its place, the usual way, with all
//! that may forbid it or make it wait. What it does is taken back each time. With SYNC that of the last time stays, and everybody else
//! waits from the beginning to the end, so that it is what the user has seen.

use ::script::{Debugger, Script};
use keyspace::UnixMillis;
use resp::args::{Args, OwnedArgs};
use resp::error::script as text;
use session::Client;

use super::rules::{arguments, rules};
use super::{Calls, End};
use crate::busy::About;
use crate::control::{Change, Pause, PauseReason};
use crate::run::Executor;
use crate::run::execution::call::{Call, Done};

/// A client that debugs its scripts.
pub(crate) struct Debugging {
    /// What the script does stays, and others wait.
    is_sync: bool,
    session: Option<Session>,
}

struct Session {
    eval: OwnedArgs,
    script: Script,
    debugger: Debugger,
    /// It has taken a word that it has not obeyed yet.
    is_asked: bool,
}

pub fn debug(call: &mut Call<'_, '_>) -> Done {
    let is = |word: &[u8]| call.args.at(2).eq_ignore_ascii_case(word);
    let (off, is_sync) = (is(b"no"), is(b"sync"));
    if !off && !is_sync && !is(b"yes") {
        return Err(text::SCRIPT_DEBUG);
    }
    if let Some(engine) = call.args.get(3).filter(|name| !name.eq_ignore_ascii_case(b"lua")) {
        return Err(text::no_engine(engine));
    }
    let id = call.client.id();
    call.client.debugs = !off;
    match off {
        true => drop(call.executor.pending.debugging.remove(&id)),
        false => drop(call.executor.pending.debugging.insert(id, Debugging { is_sync, session: None })),
    }
    call.client.out.ok();
    Ok(())
}

impl Executor<'_> {
    /// Gives the words of a client to its debugger, if it is in a session. Returns what is to be carried out in their place.
    pub(crate) fn give_to_debugger(&mut self, client: &Client, args: &Args<'_>) -> Option<OwnedArgs> {
        let session = self.pending.debugging.get_mut(&client.id())?.session.as_mut()?;
        if !session.is_asked {
            session.debugger.take(*args);
            session.is_asked = true;
        }
        Some(session.eval.clone())
    }

    /// A client debugs no longer. Whoever has waited for that goes on.
    pub(crate) fn end_debugging(&mut self, client: &mut Client) {
        client.debugs = false;
        let Some(Debugging { is_sync: true, session: Some(_) }) = self.pending.debugging.remove(&client.id()) else {
            return;
        };
        if self.lease.global().is_some() {
            return self.publish_control(|control| control.end_pause(PauseReason::Debugger));
        }
        self.later(Change::new(|control| control.end_pause(PauseReason::Debugger)));
        // Its connection has ended, and nothing may happen here for long.
        self.make_changes();
    }
}

/// Runs the EVAL of a client that debugs, as far as it has come.
pub fn run(call: &mut Call<'_, '_>, keys: usize) -> Done {
    let id = call.client.id();
    let Some(mut debugging) = call.executor.pending.debugging.remove(&id) else { return Err(text::SCRIPT_DEBUG) };
    let is_sync = debugging.is_sync;
    let mut session = match debugging.session.take() {
        Some(session) => session,
        None => match begin(call, is_sync) {
            Ok(session) => session,
            Err(e) => {
                call.client.out.array(1);
                call.client.out.status("<endsession>");
                call.client.out.error(&e);
                call.client.close_after_reply = true;
                return Ok(());
            }
        },
    };
    session.is_asked = false;
    let Session { script, debugger, .. } = &mut session;
    let mut reply = resp::Reply::new(call.client.out.proto);
    let outcome = pass(call, keys, script, debugger, is_sync, &mut reply);
    if outcome.is_ok() && debugger.waits() {
        debugger.answer(&mut call.client.out);
        call.executor.pending.debugging.insert(id, Debugging { is_sync, session: Some(session) });
        return Ok(());
    }
    debugger.end();
    debugger.answer(&mut call.client.out);
    call.executor.pending.debugging.insert(id, Debugging { is_sync, session: Some(session) });
    call.executor.end_debugging(call.client);
    call.client.close_after_reply = true;
    match outcome {
        Ok(()) => call.client.out.append(reply),
        Err(e) => call.client.out.error(&e),
    }
    Ok(())
}

fn begin(call: &mut Call<'_, '_>, is_sync: bool) -> Result<Session, resp::Error> {
    let script = call.executor.server.scripts.evaluate(call.args.at(1))?.to_debug()?;
    if is_sync {
        let until = UnixMillis(i64::MAX);
        call.executor.publish_control(|control| control.begin_pause(PauseReason::Debugger, Pause::All, until));
    }
    let debugger = Debugger::new(call.args.at(1));
    Ok(Session { eval: call.args.to_owned_args(), script, debugger, is_asked: false })
}

/// One run from the start.
fn pass(
    call: &mut Call<'_, '_>,
    keys: usize,
    script: &Script,
    debugger: &mut Debugger,
    is_sync: bool,
    reply: &mut resp::Reply,
) -> Result<(), resp::Error> {
    let rules = rules(call, script.flags)?;
    let args = call.args;
    let about = || About {
        name: script.sha.text().to_vec(),
        command: args.iter().map(<[u8]>::to_vec).collect(),
        ..About::default()
    };
    let mut runner = call.executor.scripts.runner.take().unwrap_or_default();
    let arguments = arguments(call, keys);
    let mut calls = Calls::begin(call.executor, call.client, rules, &script.habits, call.meanwhile, &about);
    calls.try_out();
    let outcome = runner.debug(script, arguments, &mut calls, debugger, reply);
    if outcome.is_ok_and(::script::Outcome::exceeds_limit) {
        calls.exceed_limit();
    }
    let ended = calls.finish_trial(is_sync && !debugger.waits());
    call.executor.scripts.runner = Some(runner);
    match ended {
        Err(End::Killed(e)) => Err(e),
        Err(End::Again(_)) => Err(text::KILLED),
        Ok(()) if outcome.is_err() && !debugger.waits() => Err(text::KILLED),
        Ok(()) | Err(End::Limit) => Ok(()),
    }
}
