//! FUNCTION: libraries are loaded, listed, dumped, restored and deleted. FCALL runs them (`eval.rs`).

use config::directives::snapshot::RdbVersionCheck;
use node::busy::LongOperation;
use rdb::{Acceptance, Form};
use resp::error::{self, script as text};
use resp::reply::Reply;
use script::{Libraries, Present};
use structures::glob;

use crate::commands::{Call, ControlBinding, Done, free, global};

pub(in crate::commands) const TABLE: &[ControlBinding] = &[
    global("function|delete", delete),
    free("function|dump", dump),
    global("function|flush", flush),
    free("function|help", help),
    free("function|kill", kill),
    free("function|list", list),
    global("function|load", load),
    global("function|restore", restore),
    free("function|stats", stats),
];

fn load(call: &mut Call<'_, '_>) -> Done {
    let code = call.args.len() - 1;
    let options = 2..code;
    if let Some(at) = options.clone().find(|at| !call.args.at(*at).eq_ignore_ascii_case(b"replace")) {
        return Err(text::unknown_load_option(call.args.at(at)));
    }
    let (server, obeys) = (call.executor.server, call.executor.obeys());
    let name = server.functions.load(call.args.at(code), !options.is_empty(), obeys)?;
    changed(call);
    call.client.out.bulk(&name);
    Ok(())
}

fn delete(call: &mut Call<'_, '_>) -> Done {
    if !call.executor.server.functions.delete(call.args.at(2)) {
        return Err(text::NO_LIBRARY);
    }
    changed(call);
    call.client.out.ok();
    Ok(())
}

fn flush(call: &mut Call<'_, '_>) -> Done {
    let is = |word: &[u8]| call.args.at(2).eq_ignore_ascii_case(word);
    match call.args.len() {
        2 => {}
        3 if is(b"sync") || is(b"async") => {}
        3 => return Err(text::FUNCTION_FLUSH),
        _ => return Err(error::common::subcommand_syntax(b"FUNCTION", call.args.at(1))),
    }
    call.executor.server.functions.flush();
    changed(call);
    call.client.out.ok();
    Ok(())
}

fn restore(call: &mut Call<'_, '_>) -> Done {
    let is = |word: &[u8]| call.args.at(3).eq_ignore_ascii_case(word);
    let present = match call.args.len() {
        3 => Present::Keep,
        4 if is(b"append") => Present::Keep,
        4 if is(b"replace") => Present::Replace,
        4 if is(b"flush") => Present::Flush,
        4 => return Err(text::RESTORE_POLICY),
        _ => return Err(error::common::subcommand_syntax(b"FUNCTION", call.args.at(1))),
    };
    let (server, obeys) = (call.executor.server, call.executor.obeys());
    let relaxed = call.executor.control().config.snapshot.rdb_version_check == RdbVersionCheck::Relaxed;
    let acceptance = if relaxed { Acceptance::Relaxed } else { Acceptance::Strict };
    server.functions.restore(call.args.at(2), acceptance, present, obeys)?;
    changed(call);
    call.client.out.ok();
    Ok(())
}

/// Files and replicas are to have the libraries, too.
fn changed(call: &mut Call<'_, '_>) {
    stats::add(&call.executor.counters.changes, 1);
    let words: Vec<&[u8]> = call.args.iter().collect();
    call.executor.log(call.client.db, &words, false);
}

fn kill(call: &mut Call<'_, '_>) -> Done {
    call.executor.server.busy.kill(true)?;
    call.client.out.ok();
    Ok(())
}

fn dump(call: &mut Call<'_, '_>) -> Done {
    let codes = call.executor.server.functions.codes();
    call.client.out.bulk(&rdb::functions::write(Form::COMMON, codes.iter().map(|code| &code[..])));
    Ok(())
}

fn list(call: &mut Call<'_, '_>) -> Done {
    let (mut with_code, mut pattern) = (false, None);
    let mut words = call.args.from(2).iter();
    while let Some(word) = words.next() {
        if !with_code && word.eq_ignore_ascii_case(b"withcode") {
            with_code = true;
        } else if pattern.is_none() && word.eq_ignore_ascii_case(b"libraryname") {
            pattern = Some(words.next().ok_or(text::LIBRARYNAME)?);
        } else {
            return Err(text::unknown_list_argument(word));
        }
    }
    let functions = &call.executor.server.functions;
    let libraries = functions.libraries.list(pattern);
    let mut carried = functions.carried();
    carried.retain(|(name, _)| pattern.is_none_or(|pattern| glob::matches_nocase(pattern, name)));
    let out = &mut call.client.out;
    out.array(libraries.len() + carried.len());
    for library in &libraries {
        begin_library(out, &library.name, b"LUA", with_code);
        let functions: Vec<_> = Libraries::functions_of(library).collect();
        out.array(functions.len());
        for function in &functions {
            out.map(3);
            out.bulk(b"name");
            out.bulk(function.name());
            out.bulk(b"description");
            match function.description() {
                Some(text) => out.bulk(text),
                None => out.null(),
            }
            out.bulk(b"flags");
            let flags: Vec<_> = function.flags().names().collect();
            out.set(flags.len());
            flags.iter().for_each(|flag| out.status(flag));
        }
        end_library(out, &library.code, with_code);
    }
    for (name, code) in &carried {
        begin_library(out, name, b"(none)", with_code);
        out.array(0);
        end_library(out, code, with_code);
    }
    Ok(())
}

fn begin_library(out: &mut Reply, name: &[u8], engine: &[u8], with_code: bool) {
    out.map(if with_code { 4 } else { 3 });
    out.bulk(b"library_name");
    out.bulk(name);
    out.bulk(b"engine");
    out.bulk(engine);
    out.bulk(b"functions");
}

fn end_library(out: &mut Reply, code: &[u8], with_code: bool) {
    if with_code {
        out.bulk(b"library_code");
        out.bulk(code);
    }
}

fn stats(call: &mut Call<'_, '_>) -> Done {
    let server = call.executor.server;
    let running = server.busy.first();
    if running.as_ref().is_some_and(|operation| !operation.about.is_function) {
        return Err(server.busy.refusal());
    }
    let now = server.engine.clock().nanos();
    let (libraries, functions) = server.functions.libraries.counts();
    let out = &mut call.client.out;
    out.map(2);
    out.bulk(b"running_script");
    match running {
        Some(operation) => show_running(out, &operation, now),
        None => out.null(),
    }
    out.bulk(b"engines");
    out.map(1);
    out.bulk(b"LUA");
    out.map(2);
    out.bulk(b"libraries_count");
    out.integer(libraries as i64);
    out.bulk(b"functions_count");
    out.integer(functions as i64);
    Ok(())
}

fn show_running(out: &mut Reply, operation: &LongOperation, now: u64) {
    out.map(3);
    out.bulk(b"name");
    out.bulk(&operation.about.name);
    out.bulk(b"command");
    out.array(operation.about.command.len());
    operation.about.command.iter().for_each(|word| out.bulk(word));
    out.bulk(b"duration_ms");
    out.integer((now.saturating_sub(operation.began) / 1_000_000) as i64);
}

fn help(call: &mut Call<'_, '_>) -> Done {
    call.client.out.help(&[
        "FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "DELETE <library-name>",
        "    Delete a library.",
        "DUMP",
        "    Return all libraries as a payload for FUNCTION RESTORE.",
        "FLUSH [ASYNC|SYNC]",
        "    Delete all libraries.",
        "KILL",
        "    Kill the running function and roll back its changes.",
        "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
        "    List the libraries and their functions. WITHCODE includes the source code.",
        "LOAD [REPLACE] <code>",
        "    Load a library. Its first line must be `#!lua name=<library-name>`.",
        "RESTORE <payload> [FLUSH|APPEND|REPLACE]",
        "    Restore libraries from a FUNCTION DUMP payload.",
        "STATS",
        "    Show the long-running function, if any, and the number of libraries and functions.",
        "HELP",
        "    Print this help.",
    ]);
    Ok(())
}
