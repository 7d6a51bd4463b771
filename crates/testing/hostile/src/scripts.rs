//! Lua: any bytes as a script, as a library of functions, and as what the libraries of Lua read.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use lua::{Globals, Image, Memory, Script, Task};
use newtypes::LogLevel;
use rdb::Acceptance;
use resp::{Args, OwnedArgs, Proto, Reply};
use script::{Call, Ended, Engine, Host, Libraries, Library, Product, Runner, Scripts};

use crate::one_reply;

/// `TEXT` up to the first line's end, and what follows.
const SPLIT: &str = "local first, rest = TEXT:match('^([^\\n]*)\\n?(.*)$') ";

fn image() -> &'static Image {
    static IMAGE: OnceLock<Image> = OnceLock::new();
    IMAGE.get_or_init(|| Image::new(Globals::Own, &["TEXT"]))
}

/// Runs a program that finds the bytes in `TEXT`. It has little memory and ends at the first look at the interrupt.
fn run(program: &[u8], bytes: &[u8]) {
    static STOP: AtomicBool = AtomicBool::new(true);
    let Ok(script) = Script::compile(image(), program, b"script") else { return };
    let task = Task { interrupt: &STOP, memory: 8 << 20, ..Task::new(image(), &script) };
    Memory::default().run(task, |run| {
        let text = run.text(bytes);
        run.set_variable(0, text);
        let _ = run.main();
    });
}

/// The compiler, the one for debuggers as well, and the program that comes out.
pub fn lua(bytes: &[u8]) {
    let _ = Script::compile_to_debug(image(), bytes, b"script");
    run(bytes, bytes);
    run(b"pcall(loadstring, TEXT) pcall(tonumber, TEXT) pcall(string.format, TEXT, 1, TEXT, 2)", bytes);
}

/// A pattern, and behind it the text that is searched.
pub fn lua_pattern(bytes: &[u8]) {
    for call in [
        "pcall(string.find, rest, first)",
        "pcall(string.gsub, rest, first, '%1%0')",
        "pcall(string.gsub, rest, '.', first)",
        "pcall(function() for a, b in rest:gmatch(first) do assert(a) end end)",
    ] {
        run([SPLIT, call].concat().as_bytes(), bytes);
    }
}

/// What was read is written, and read again.
pub fn lua_json(bytes: &[u8]) {
    run(b"local is, v = pcall(cjson.decode, TEXT) if is then cjson.decode(cjson.encode(v)) end", bytes);
}

/// The same.
pub fn lua_msgpack(bytes: &[u8]) {
    run(b"local is, v = pcall(cmsgpack.unpack, TEXT) if is then cmsgpack.unpack(cmsgpack.pack(v)) end", bytes);
    run(b"cmsgpack.unpack_limit(TEXT, 3, 1)", bytes);
}

/// A format, and behind it bytes of that form.
pub fn lua_struct(bytes: &[u8]) {
    let program = "pcall(struct.size, first) local v = {pcall(struct.unpack, first, rest)}
        if v[1] then struct.pack(first, unpack(v, 2)) end pcall(struct.pack, first, 1, rest, -1, rest, 2)";
    run([SPLIT, program].concat().as_bytes(), bytes);
}

/// The body of EVAL with its first line, and with all that `redis.*` offers. Whatever it returns is one reply.
pub fn eval(body: &[u8]) {
    let Ok(script) = Scripts::new(engine()).evaluate(body) else { return };
    answer(|call, reply| Runner::default().run(&script, call, &mut Echo(PATIENCE), reply).is_ok());
}

/// The code of FUNCTION LOAD, and the payload of FUNCTION RESTORE. The functions of what is accepted are called.
pub fn library(bytes: &[u8]) {
    let libraries = Libraries::new(engine());
    let codes = rdb::functions::read(bytes, Acceptance::Relaxed, false).unwrap_or_default();
    for code in codes.iter().map(Vec::as_slice).chain([bytes]) {
        if let Ok(name) = libraries.load(code, false, &mut Echo(PATIENCE)) {
            assert_eq!(Library::name_in(code), Ok(name));
        }
    }
    for library in libraries.list(None) {
        for function in Libraries::functions_of(&library).take(4) {
            answer(|call, reply| Runner::default().call(&function, call, &mut Echo(PATIENCE), reply).is_ok());
        }
    }
}

fn engine() -> Arc<Engine> {
    static ENGINE: OnceLock<Arc<Engine>> = OnceLock::new();
    let product = Product { redis_version: "7.2.4", valkey_version: "9.0.0", server_name: "valkey" };
    ENGINE.get_or_init(|| Arc::new(Engine::new(&product))).clone()
}

/// `run` tells whether it has come to its end.
fn answer(run: impl FnOnce(Call<'_>, &mut Reply) -> bool) {
    let arguments = OwnedArgs::from_slices(&["key", "1", "text"]);
    let mut reply = Reply { limit: 1 << 20, ..Reply::new(Proto::Resp3) };
    if run(Call { arguments: arguments.as_args(), keys: 1, memory: 8 << 20, depth: 200 }, &mut reply) && !reply.is_cut {
        one_reply(reply);
    }
}

/// How often a script may ask whether it may go on.
const PATIENCE: usize = 4;

/// A server that answers each command with its words, and has so much patience left.
struct Echo(usize);

impl Host for Echo {
    fn call(&mut self, arguments: Args<'_>, reply: &mut Reply) -> Result<(), Ended> {
        reply.array(arguments.len());
        arguments.iter().for_each(|word| reply.bulk(word));
        Ok(())
    }

    fn may_run(&mut self, arguments: Args<'_>) -> Option<bool> {
        Some(arguments.len() > 1)
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}

    fn log_effects(&mut self, _: bool) {}

    fn go_on(&mut self) -> Result<(), Ended> {
        self.0 = self.0.checked_sub(1).ok_or(Ended)?;
        Ok(())
    }
}
