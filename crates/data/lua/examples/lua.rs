//! Runs a program with globals of its own: `cargo run -p lua --example lua -- [--memory MIB] FILE`

use std::io::Write;
use std::process::ExitCode;

use lua::{Arguments, Globals, Image, Memory, Run, Script, Task, Thrown, Value};

fn print(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    let mut line = Vec::new();
    for at in 0..arguments.count {
        let text = run.shown(run.argument(arguments, at))?;
        line.extend_from_slice(if at > 0 { b"\t" } else { b"" });
        line.extend_from_slice(run.bytes_of(text).unwrap_or_default());
    }
    line.push(b'\n');
    // A closed output is no error of the program.
    let _ = std::io::stdout().lock().write_all(&line);
    Ok(0)
}

fn write(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    for at in 0..arguments.count {
        let text = run.string_argument(arguments, at)?;
        let _ = std::io::stdout().lock().write_all(run.bytes_of(text).unwrap_or_default());
    }
    Ok(0)
}

fn time(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    run.give(arguments, Value::number(now.as_secs() as f64))
}

fn run(path: &str, memory: usize) -> Result<(), String> {
    let mut text = std::fs::read(path).map_err(|error| format!("cannot open {path}: {error}"))?;
    // The first line of a file may be for the shell.
    if text.starts_with(b"#") {
        text.splice(..0, *b"--");
    }
    let mut image = Image::new(Globals::Own, &[]);
    image.add_functions("", &[("print", print)]);
    image.add_functions("io", &[("write", write)]);
    image.add_functions("os", &[("time", time)]);
    let script = Script::compile(&image, &text, path.as_bytes())
        .map_err(|error| String::from_utf8_lossy(&error.text(path.as_bytes())).into_owned())?;
    let task = Task { memory, ..Task::new(&image, &script) };
    Memory::default().run(task, |run| run.main().map(drop).map_err(|_| run.error_text()))
}

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1).peekable();
    let mut memory = usize::MAX;
    if arguments.next_if(|argument| argument == "--memory").is_some() {
        memory = arguments.next().and_then(|mebibytes| mebibytes.parse().ok()).unwrap_or(64) << 20;
    }
    let Some(path) = arguments.next() else {
        eprintln!("usage: lua [--memory MIB] FILE");
        return ExitCode::from(2);
    };
    match run(&path, memory) {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("lua: {message}");
            ExitCode::FAILURE
        }
    }
}
