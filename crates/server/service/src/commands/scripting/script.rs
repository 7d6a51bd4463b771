//! SCRIPT: the cache of scripts, and the end of one that runs for long (see [`node::run::execution::busy`]).

use resp::error::script as text;

use crate::commands::{Call, ControlBinding, Done, free, global};

pub(in crate::commands) const TABLE: &[ControlBinding] = &[
    free("script|debug", node::run::script::debug::debug),
    free("script|exists", exists),
    global("script|flush", flush),
    free("script|help", help),
    free("script|kill", kill),
    free("script|load", load),
    free("script|show", show),
];

fn load(call: &mut Call<'_, '_>) -> Done {
    let script = call.executor.server.scripts.load(call.args.at(2))?;
    call.client.out.bulk(&script.sha.text());
    Ok(())
}

fn exists(call: &mut Call<'_, '_>) -> Done {
    let names = call.args.from(2);
    call.client.out.array(names.len());
    for name in names {
        call.client.out.integer(i64::from(call.executor.server.scripts.find(name).is_some()));
    }
    Ok(())
}

fn show(call: &mut Call<'_, '_>) -> Done {
    let script = call.executor.server.scripts.find(call.args.at(2)).ok_or(text::NOSCRIPT)?;
    call.client.out.bulk(&script.body);
    Ok(())
}

fn flush(call: &mut Call<'_, '_>) -> Done {
    let is = |word: &[u8]| call.args.at(2).eq_ignore_ascii_case(word);
    if call.args.len() > 3 || call.args.len() == 3 && !is(b"sync") && !is(b"async") {
        return Err(text::SCRIPT_FLUSH);
    }
    call.executor.server.scripts.flush();
    call.client.out.ok();
    Ok(())
}

fn kill(call: &mut Call<'_, '_>) -> Done {
    call.executor.server.busy.kill(false)?;
    call.client.out.ok();
    Ok(())
}

fn help(call: &mut Call<'_, '_>) -> Done {
    call.client.out.help(&[
        "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "DEBUG YES|SYNC|NO",
        "    Debug this connection's scripts. Their changes are rolled back unless the mode is SYNC.",
        "EXISTS <sha1> [<sha1> ...]",
        "    Check whether scripts are in the script cache, by SHA1.",
        "FLUSH [ASYNC|SYNC]",
        "    Forget all scripts.",
        "KILL",
        "    Kill the running script and roll back its changes.",
        "LOAD <script>",
        "    Load a script into the script cache without running it.",
        "SHOW <sha1>",
        "    Show the source code of a cached script.",
        "HELP",
        "    Print this help.",
    ]);
    Ok(())
}
