//! EVAL, EVALSHA, FCALL and their forms that only read: a script is found, judged and run.

use ::script::{Ended, Flags, Function, Outcome, Script};
use node::busy::About;
use node::cluster::route;
use node::run::script::rules::{arguments, rules};
use node::run::script::{Calls, End, debug};
use resp::args::Args;
use resp::error::{self, Error, script as text};
use stats::add;
use structures::number;

use crate::commands::{Call, ControlBinding, Done, global};

pub(in crate::commands) const TABLE: &[ControlBinding] = &[
    global("eval", |call| monitored(call, eval)),
    global("eval_ro", |call| monitored(call, eval)),
    global("evalsha", |call| monitored(call, evalsha)),
    global("evalsha_ro", |call| monitored(call, evalsha)),
    global("fcall", |call| monitored(call, fcall)),
    global("fcall_ro", |call| monitored(call, fcall)),
];

enum Callee<'f> {
    Script(&'f Script),
    Function(&'f Function),
}

/// Shows the command to the monitors, before the calls of its script, or alone if it fails before the script starts.
#[inline]
fn monitored(call: &mut Call<'_, '_>, handler: fn(&mut Call<'_, '_>) -> Done) -> Done {
    call.executor.show_script(call.client, call.row, call.args);
    let result = handler(call);
    call.executor.send_monitored();
    result
}

fn eval(call: &mut Call<'_, '_>) -> Done {
    let keys = count_keys(&call.args, &error::common::NOT_INTEGER)?;
    if call.client.debugs && !call.executor.in_exec() {
        return debug::run(call, keys);
    }
    if let Some(script) = call.executor.find_script(call.row, &call.args).cloned() {
        return run(call, keys, script.flags, &Callee::Script(&script));
    }
    let script = call.executor.server.scripts.evaluate(call.args.at(1))?;
    run(call, keys, script.flags, &Callee::Script(&script))
}

fn evalsha(call: &mut Call<'_, '_>) -> Done {
    if call.args.at(1).len() != 40 {
        return Err(text::NOSCRIPT);
    }
    if call.client.debugs {
        return Err(text::EVALSHA_DEBUG);
    }
    let keys = count_keys(&call.args, &error::common::NOT_INTEGER)?;
    let script = call.executor.find_script(call.row, &call.args).ok_or(text::NOSCRIPT)?.clone();
    run(call, keys, script.flags, &Callee::Script(&script))
}

fn fcall(call: &mut Call<'_, '_>) -> Done {
    let function = call.executor.find_function(call.args.at(1)).ok_or(text::NO_FUNCTION)?.clone();
    let keys = count_keys(&call.args, &text::BAD_NUMKEYS)?;
    run(call, keys, function.flags(), &Callee::Function(&function))
}

/// How many of the arguments behind the third are keys.
fn count_keys(args: &Args<'_>, no_number: &Error) -> Result<usize, Error> {
    match number::parse_i64(args.at(2)) {
        None => Err(no_number.clone()),
        Some(keys) if keys > (args.len() - 3) as i64 => Err(error::common::NUMKEYS_TOO_BIG),
        Some(keys) => usize::try_from(keys).map_err(|_| error::common::NUMKEYS_NEGATIVE),
    }
}

fn run(call: &mut Call<'_, '_>, keys: usize, flags: Flags, callee: &Callee<'_>) -> Done {
    let rules = rules(call, flags)?;
    let (args, in_cluster) = (call.args, call.executor.server.cluster.is_some());
    let about = || About {
        name: match callee {
            Callee::Script(script) => script.sha.text().to_vec(),
            Callee::Function(function) => function.name().to_vec(),
        },
        command: args.iter().map(<[u8]>::to_vec).collect(),
        is_function: matches!(callee, Callee::Function(_)),
        ..About::default()
    };
    let mut runner = call.executor.scripts.runner.take().unwrap_or_default();
    let arguments = arguments(call, keys);
    let (start, mark) = (call.client.out.len(), call.client.out.mark());
    let habits = match callee {
        Callee::Script(script) => &script.habits,
        Callee::Function(function) => function.habits(),
    };
    let is_long = habits.runs_long() || call.client.request.rerun().is_some_and(|rerun| rerun.keeps);
    let (outcome, ended) = {
        let mut calls = Calls::begin(call.executor, call.client, rules, habits, call.meanwhile, &about);
        if in_cluster {
            calls.stay_in(route::slot_of(call.row, &args).ok().flatten());
        }
        if is_long {
            calls.expect_long(call.row, args);
        }
        let outcome = match callee {
            Callee::Script(script) => runner.run(script, arguments, &mut calls, &mut call.client.out),
            Callee::Function(function) => runner.call(function, arguments, &mut calls, &mut call.client.out),
        };
        if outcome.is_ok_and(Outcome::exceeds_limit) {
            calls.exceed_limit();
        }
        (outcome, calls.finish())
    };
    call.executor.counters.script_memory.set(runner.bytes() as u64);
    call.executor.scripts.runner = Some(runner);
    match ended {
        Ok(()) | Err(End::Limit) => habits.note_end(),
        Err(End::Killed(e)) => {
            call.client.out.truncate(mark);
            return Err(e);
        }
        Err(End::Again(rerun)) => {
            call.client.out.truncate(mark);
            call.executor.request_restart(call.client, rerun);
            return Ok(());
        }
    }
    match outcome.map_err(|Ended| text::KILLED)? {
        Outcome::Done | Outcome::Failed { is_counted: true } => return Ok(()),
        Outcome::Failed { is_counted: false } => {}
        Outcome::OutOfMemory => call.executor.report(0, |executor| add(&executor.counters.scripts_out_of_memory, 1)),
        Outcome::TooDeep => call.executor.report(0, |executor| add(&executor.counters.scripts_too_deep, 1)),
    }
    call.executor.note_failure(call.client, start);
    Ok(())
}
