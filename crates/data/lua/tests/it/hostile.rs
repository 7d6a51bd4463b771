//! Broken and random input: an error within the limits, never a panic.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use lua::{Globals, Image, Memory, Script, Task};

use crate::generated::Chance;

const CASES: usize = 4000;

/// Texts that break in interesting places: the programs of the other tests.
fn samples() -> Vec<Vec<u8>> {
    let folders = ["programs", "server"].map(|folder| Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(folder));
    let paths = folders.iter().flat_map(|folder| std::fs::read_dir(folder).unwrap()).map(|entry| entry.unwrap().path());
    let mut paths: Vec<_> = paths.filter(|path| path.extension().is_some_and(|extension| extension == "lua")).collect();
    paths.sort();
    paths.into_iter().map(|path| std::fs::read(path).unwrap()).collect()
}

/// Exchanges, drops, doubles and invents pieces.
fn mutate(text: &mut Vec<u8>, chance: &mut Chance) {
    const PIECES: [&str; 16] =
        ["end", "(", ")", "{", "}", "[[", "]]", "function ", "...", "..", "=", "\"", "\\", "\0", "\u{ff}", "return "];
    for _ in 0..1 + chance.below(6) {
        let from = chance.below(text.len() + 1);
        let to = (from + chance.below(12)).min(text.len());
        match chance.below(4) {
            0 => drop(text.drain(from..to)),
            1 => drop(text.splice(from..from, chance.of(&PIECES).bytes())),
            2 => text.extend_from_within(from..to),
            _ => text[from..to].iter_mut().for_each(|byte| *byte = byte.wrapping_add(chance.below(256) as u8)),
        }
    }
}

/// Runs up to the first look at the interrupt, which is a thousand loops and calls away.
fn run_a_little(image: &Image, script: &Script, memory: &mut Memory, argument: &[u8]) {
    static STOP: AtomicBool = AtomicBool::new(true);
    let task = Task { interrupt: &STOP, memory: 4 << 20, ..Task::new(image, script) };
    memory.run(task, |run| {
        let text = run.text(argument);
        run.set_variable(0, text);
        let _ = run.main();
        run.error_text()
    });
}

#[test]
fn broken_programs_are_errors() {
    let (samples, mut chance) = (samples(), Chance(1));
    let (image, mut memory) = (Image::new(Globals::Own, &["KEYS"]), Memory::default());
    let mut compiled = 0;
    for _ in 0..CASES / 4 {
        // A part of a program, since the errors of the first lines would hide the others.
        let sample = &samples[chance.below(samples.len())];
        let lines: Vec<&[u8]> = sample.split_inclusive(|&byte| byte == b'\n').collect();
        let from = chance.below(lines.len());
        let mut text = lines[from..(from + 1 + chance.below(8)).min(lines.len())].concat();
        if chance.below(4) > 0 {
            mutate(&mut text, &mut chance);
        }
        if let Ok(script) = Script::compile(&image, &text, b"broken") {
            run_a_little(&image, &script, &mut memory, b"");
            compiled += 1;
        }
    }
    assert!(compiled > CASES / 40, "only {compiled} were worth running");
}

#[test]
fn broken_data_are_errors() {
    let image = Image::new(Globals::Frozen, &["KEYS"]);
    let script = "local s = KEYS
        local f = {cjson.decode, cmsgpack.unpack, cmsgpack.unpack_one, loadstring, tonumber, string.format, struct.size}
        for i = 1, #f do pcall(f[i], s) end
        pcall(struct.unpack, s, s) pcall(struct.pack, s, 1, s, 2, s) pcall(struct.unpack, s, s, 3)
        pcall(string.find, s, s) pcall(string.gsub, 'hello (world) 123', s, s) pcall(string.match, s, s, -5)
        pcall(string.format, s, 1, 2, 3) pcall(string.format, s, s, s) pcall(string.rep, s, 10)
        pcall(cmsgpack.unpack_limit, s, 3, 1) pcall(tonumber, s, 36)";
    let script = Script::compile(&image, script.as_bytes(), b"data").unwrap();
    let samples: [&[u8]; 9] = [
        br#"{"a": [1, 2.5e3, "x\u00e9\ud83d\ude00\n"], "b": {"c": null, "d": [true, false, []]}}"#,
        b"[[[[[[[[1]]]]]]], -0.5, 1e999, \"\", {}]",
        b"\x85\xa1a\x01\xa1b\xcb\x3f\xf0\0\0\0\0\0\0\xa1c\x93\x01\x02\xc0\xa1d\xdc\0\x02\xc2\xc3\x07\xd9\x03abc",
        b"\xdd\xff\xff\xff\xff\x01\xdf\xff\xff\xff\xff\x01\x02\xdb\xff\xff\xff\xffabc",
        b">!4i3hLc5Bc0sdf<xTI16i32!16b",
        b"^(%a+)%s*([^%s,]-)%1%b()%f[%w]()[%]a-z]*.-$",
        b"%5.3d|%-20s|%+.14g|%q|%c|%x|%%|%099.99f",
        b"return function(...) local a = {...} for k, v in pairs(a) do a[k] = v .. 1 end end",
        b"0x1.8p3 1e+10 nan -inf 0x",
    ];
    let (mut chance, mut memory) = (Chance(2), Memory::default());
    for _ in 0..CASES {
        let mut text = samples[chance.below(samples.len())].to_vec();
        mutate(&mut text, &mut chance);
        run_a_little(&image, &script, &mut memory, &text);
    }
}
