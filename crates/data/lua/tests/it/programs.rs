//! Every program in `programs` prints what PUC Lua 5.1 prints (`tests/differ.sh` writes that down), and every one in
//! `server` returns what a server returns (`tests/ask_server.sh`), also when garbage is collected at every opportunity.

use std::cell::RefCell;
use std::path::Path;

use lua::{Arguments, Globals, Image, Memory, Run, Script, Task, Thrown};

thread_local! {
    static OUTPUT: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

fn say(text: &[u8]) {
    OUTPUT.with_borrow_mut(|output| output.extend_from_slice(text));
}

fn print(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    for at in 0..arguments.count {
        let text = run.shown(run.argument(arguments, at))?;
        say(if at > 0 { b"\t" } else { b"" });
        say(run.bytes_of(text).unwrap_or_default());
    }
    say(b"\n");
    Ok(0)
}

fn write(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    for at in 0..arguments.count {
        let text = run.string_argument(arguments, at)?;
        say(run.bytes_of(text).unwrap_or_default());
    }
    Ok(0)
}

/// What a program prints, and at its end the text that it returns or its error.
pub fn output_of(text: &[u8], name: &str, careful: bool) -> Vec<u8> {
    output_with(Globals::Own, text, name, careful)
}

fn output_with(globals: Globals, text: &[u8], name: &str, careful: bool) -> Vec<u8> {
    let mut image = Image::new(globals, &[]);
    if globals == Globals::Own {
        image.add_functions("", &[("print", print)]);
        image.add_functions("io", &[("write", write)]);
    }
    OUTPUT.take();
    match Script::compile(&image, text, name.as_bytes()) {
        Ok(script) => Memory::default().run(Task::new(&image, &script), |run| {
            if careful {
                run.collect_after(500);
            }
            match run.main() {
                Ok(result) => {
                    if let Some(text) = run.bytes_of(result) {
                        say(text);
                        say(b"\n");
                    }
                }
                Err(Thrown) => say(format!("lua: {}\n", run.error_text()).as_bytes()),
            }
        }),
        Err(error) => say(&[b"lua: ", &error.text(name.as_bytes())[..], b"\n"].concat()),
    }
    OUTPUT.take()
}

fn check(folder: &str, careful: bool) {
    let programs = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(folder);
    let mut checked = 0;
    for entry in std::fs::read_dir(&programs).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "lua") {
            continue;
        }
        // By its name alone, because error messages contain it.
        let name = path.file_name().unwrap().to_str().unwrap();
        let (globals, name) = match folder {
            "server" => (Globals::Frozen, "user_script"),
            _ => (Globals::Own, name),
        };
        let output = output_with(globals, &std::fs::read(&path).unwrap(), name, careful);
        let expected = std::fs::read(path.with_extension("expected")).unwrap();
        let (ours, expected) = (String::from_utf8_lossy(&output), String::from_utf8_lossy(&expected));
        let pairs = ours.lines().zip(expected.lines()).enumerate().filter(|(_, (ours, expected))| ours != expected);
        let different: Vec<String> =
            pairs.map(|(at, (ours, expected))| format!("{}: {ours}\n not {expected}", at + 1)).collect();
        assert!(
            different.is_empty(),
            "{path:?}, lines of the output\n{}",
            different[..different.len().min(9)].join("\n")
        );
        assert_eq!(ours.len(), expected.len(), "{path:?}");
        checked += 1;
    }
    assert!(checked > 0);
}

#[test]
fn programs_print_what_puc_lua_prints() {
    check("programs", false);
}

#[test]
fn programs_survive_constant_collection() {
    check("programs", true);
    check("server", true);
}

#[test]
fn libraries_answer_as_on_a_server() {
    check("server", false);
}

#[test]
fn a_function_has_more_constants_than_an_instruction_can_name() {
    let values: String = (1..=70_000).map(|value| format!("{value}.5,")).collect();
    let text = format!("local values = {{{values}}} late = values[#values] return late .. ' ' .. tostring(none)");
    assert_eq!(output_of(text.as_bytes(), "long", false), b"70000.5 nil\n");
}
