//! How fast the interpreter is: the programs beside this file, with PUC Lua (`lua5.1`, if it is installed) and with ours in
//! turn, and what one run of a short script costs.
//!
//! `cargo run -p lua --release --example compare [-- NAME…]`
//!
//! The least processor time of a few rounds counts, so other work on the machine does little harm.

use std::path::{Path, PathBuf};
use std::process::Command;

use lua::{Arguments, Globals, Image, Memory, Run, Script, Task, Thrown, Value};

const ROUNDS: usize = 3;
const RUNS: u32 = 300_000;

/// Processor time of this program, in seconds.
fn used() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    stat.split(' ').next().and_then(|time| time.parse::<f64>().ok()).unwrap_or(0.0) / 1e9
}

fn least(action: impl Fn() -> f64) -> f64 {
    (0..ROUNDS).map(|_| action()).fold(f64::INFINITY, f64::min)
}

fn timed(action: impl FnOnce()) -> f64 {
    let start = used();
    action();
    used() - start
}

fn load(image: &Image, path: &Path) -> Script {
    let text = std::fs::read(path).expect("a program of this folder");
    Script::compile(image, &text, b"program").expect("a program that compiles")
}

fn with_puc(path: &Path) -> Option<f64> {
    let measured = format!("print = function() end dofile('{}') io.write(os.clock())", path.display());
    let done = Command::new("lua5.1").args(["-e", &measured]).output().ok()?;
    String::from_utf8_lossy(&done.stdout).parse().ok()
}

fn with_ours(path: &Path) -> f64 {
    let mut image = Image::new(Globals::Own, &[]);
    image.add_functions("", &[("print", |_, _| Ok(0))]);
    let script = load(&image, path);
    timed(|| Memory::default().run(Task::new(&image, &script), |run| run.main().map(drop).expect("no error")))
}

/// Stands in for the server's commands.
fn call(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    let command = run.string_argument(arguments, 0)?;
    let result = match run.bytes_of(command) {
        Some(b"GET") => run.text(b"some value"),
        Some(b"INCR") => Value::number(7.0),
        _ => Value::number(1.0),
    };
    run.give(arguments, result)
}

fn list(run: &mut Run, items: &[&[u8]]) -> Value {
    let list = run.make_table(items.len(), 0);
    for (at, item) in items.iter().enumerate() {
        let item = run.text(item);
        run.set_element(list, at + 1, item);
    }
    list
}

/// Nanoseconds for one run of a script, with its KEYS and ARGV.
fn one_run(path: &Path) -> f64 {
    let mut image = Image::new(Globals::Frozen, &["KEYS", "ARGV"]);
    image.add_functions("redis", &[("call", call)]);
    let (script, mut memory) = (load(&image, path), Memory::default());
    let seconds = timed(|| {
        for _ in 0..RUNS {
            memory.run(Task::new(&image, &script), |run| {
                let (keys, arguments) = (list(run, &[b"limit:user:1234"]), list(run, &[b"10", b"60"]));
                run.set_variable(0, keys);
                run.set_variable(1, arguments);
                run.main().map(drop).expect("no error");
            });
        }
    });
    seconds / f64::from(RUNS) * 1e9
}

fn programs(folder: &str, wanted: &[String]) -> Vec<(String, PathBuf)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/compare").join(folder);
    let name = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let entries = std::fs::read_dir(folder).expect("the folder of the programs").flatten().map(|entry| entry.path());
    let programs = entries.filter(|path| path.extension().is_some_and(|extension| extension == "lua"));
    let mut programs: Vec<_> = programs.map(|path| (name(&path), path)).collect();
    programs.retain(|(name, _)| wanted.is_empty() || wanted.contains(name));
    programs.sort();
    programs
}

fn main() {
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    println!("| program        |  PUC s | ours s | PUC / ours |\n|---|---:|---:|---:|");
    for (name, path) in programs("", &wanted) {
        let puc = least(|| with_puc(&path).unwrap_or(f64::NAN));
        let ours = least(|| with_ours(&path));
        println!("| {name:14} | {puc:6.3} | {ours:6.3} | {:10.2} |", puc / ours);
    }
    for (name, path) in programs("scripts", &wanted) {
        println!("one run of {name}: {:.0} ns", least(|| one_run(&path)));
    }
}
