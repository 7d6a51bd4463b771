//! What a run has needed is freed at its end.

use lua::{Globals, Image, Memory, Script, Task};

const WASTEFUL: [&str; 4] = [
    "local t = {} for i = 1, 120000 do t[i] = {'row' .. i} end",
    "local t = {} for i = 1, 100000 do local n = i t[i] = function() n = n + 1 end end",
    "local t = {} for i = 1, 1000 do t[i] = coroutine.create(function() end) end",
    "local function deep(n) if n > 0 then return 1 + deep(n - 1) end return 0 end deep(15000)",
];

#[test]
fn a_function_library_keeps_only_what_it_uses() {
    let image = Image::new(Globals::Own, &[]);
    for text in WASTEFUL {
        let (script, mut memory) = (Script::compile(&image, text.as_bytes(), b"script").unwrap(), Memory::default());
        memory.go_on(Task::new(&image, &script), |run| assert!(run.main().is_ok()));
        assert!(memory.bytes() < 256 << 10, "{text}: {} bytes", memory.bytes());
    }
}

#[test]
fn a_script_that_has_collected_its_garbage_leaves_little_behind() {
    let image = Image::new(Globals::Own, &[]);
    let text = format!("do {} t = nil end collectgarbage()", WASTEFUL[0]);
    let (script, mut memory) = (Script::compile(&image, text.as_bytes(), b"script").unwrap(), Memory::default());
    memory.run(Task::new(&image, &script), |run| assert!(run.main().is_ok()));
    assert!(memory.bytes() < 2 << 20, "{} bytes", memory.bytes());
}
