//! What commands cost in memory, and the limits on what they may cost.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use command::family::Family;
use conformance::local::Keyspace;
use structures::packed::size_class;

/// Counts what this thread allocates and frees, in the size classes of the server's allocator.
struct Counting;

thread_local! {
    static ALLOCATED: Cell<usize> = const { Cell::new(0) };
    static FREED: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: it forwards to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + size_class(layout.size()));
        // SAFETY: the caller's promise.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        FREED.set(FREED.get() + size_class(layout.size()));
        // SAFETY: the caller's promise.
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn keyspace() -> Keyspace {
    static ALL: &[&Family] = &[&json::FAMILY];
    command::family::install(ALL);
    Keyspace::new(commands::HANDLERS)
}

/// The reply to a command, and the bytes that it has allocated.
fn cost(keyspace: &mut Keyspace, line: &str) -> (String, usize) {
    let before = ALLOCATED.get();
    (keyspace.run(line), ALLOCATED.get() - before)
}

fn large_document() -> String {
    let list = |item: fn(usize) -> String| Vec::from_fn(100_000, item).join(",");
    let (rows, users) = (list(|n| format!(r#"{{"n":{n},"t":true}}"#)), list(|n| format!(r#""u{n}":[{n}]"#)));
    format!(r#"{{"rows":[{rows}],"users":{{{users}}},"text":"{}"}}"#, "x".repeat(2 << 20))
}

fn nested(levels: usize) -> String {
    "[".repeat(levels) + &"]".repeat(levels)
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_edit_of_a_large_shared_document_allocates_little() {
    let (mut keyspace, text) = (keyspace(), large_document());
    keyspace.call(&["JSON.SET", "original", "$", &text]);
    for edit in [
        "JSON.NUMINCRBY d $.rows[54321].n 1",
        "JSON.TOGGLE d $.rows[-1].t",
        "JSON.SET d $.users.u77777 null",
        "JSON.SET d $.users.new 1",
        "JSON.DEL d $.users.u5",
        r#"JSON.MERGE d $ '{"users":{"u9":null,"u10":2}}'"#,
        "JSON.ARRINSERT d $.rows 0 1",
        "JSON.ARRAPPEND d $.rows 1",
        "JSON.ARRPOP d $.rows 50000",
        "JSON.ARRTRIM d $.rows 1 -2",
        r#"JSON.STRAPPEND d $.text '"y"'"#,
    ] {
        // A copy shares its structure, as a snapshot and the undo log of a script do.
        let (_, copied) = cost(&mut keyspace, "COPY original d REPLACE");
        let (reply, edited) = cost(&mut keyspace, edit);
        assert_eq!(keyspace.dirty, 1, "{edit}: {reply}");
        assert!(copied + edited < 64 << 10, "{edit} allocated {copied} + {edited} bytes");
    }
    assert!(keyspace.raw(&["JSON.GET", "original"]) == format!("${}\r\n{text}\r\n", text.len()).into_bytes());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_reported_memory_is_what_is_allocated() {
    let (mut keyspace, text) = (keyspace(), large_document());
    let before = ALLOCATED.get().wrapping_sub(FREED.get());
    keyspace.call(&["JSON.SET", "d", "$", &text]);
    for edit in ["JSON.SET d $.rows[::3].t [1,2,3]", "JSON.ARRAPPEND d $.users.* 1.1", "JSON.DEL d $.rows[::2]"] {
        keyspace.run(edit);
    }
    let reported: usize = keyspace.run("JSON.DEBUG MEMORY d").rsplit(' ').next().unwrap().parse().unwrap();
    let allocated = ALLOCATED.get().wrapping_sub(FREED.get()).wrapping_sub(before);
    assert!(reported.abs_diff(allocated) < allocated / 100, "{reported} reported, {allocated} allocated");
}

#[test]
fn no_edit_nests_deeper_than_128_levels() {
    let mut keyspace = keyspace();
    assert_eq!(keyspace.call(&["JSON.SET", "deep", "$", &nested(128)]), "OK");
    assert!(keyspace.call(&["JSON.SET", "deep", "$", &nested(100_000)]).contains("recursion limit"));
    for (command, path, fits) in [
        ("JSON.SET", "$.l", 127),
        ("JSON.SET", "$.o.new", 126),
        ("JSON.MSET", "$.l", 127),
        ("JSON.MERGE", "$.o", 127),
        ("JSON.ARRAPPEND", "$.l", 126),
    ] {
        keyspace.run(r#"JSON.SET d $ '{"l":[],"o":{}}'"#);
        assert!(
            keyspace.call(&[command, "d", path, &nested(fits + 1)]).contains("recursion limit"),
            "{command} {path}"
        );
        keyspace.call(&[command, "d", path, &nested(fits)]);
        assert_eq!(keyspace.dirty, 1, "{command} {path}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn paths_that_multiply_their_work_are_refused() {
    let mut keyspace = keyspace();
    keyspace.call(&["JSON.SET", "d", "$", &nested(128)]);
    let from_the_root = format!("${}.none{}", "..[?$".repeat(100), "]".repeat(100));
    for path in [format!("${}", "..*".repeat(20)), format!("${}.none", "[0,0]".repeat(100)), from_the_root] {
        for command in ["JSON.TYPE", "JSON.DEL"] {
            assert!(keyspace.call(&[command, "d", &path]).contains("too many times"), "{command} {path}");
        }
    }
    for opening in ["(", "!", "@[?"] {
        assert!(keyspace.call(&["JSON.GET", "d", &format!("$[?{}", opening.repeat(100_000))]).contains("128 levels"));
    }
}

#[test]
fn inflated_replies_and_writes_are_refused_before_they_are_allocated() {
    let mut keyspace = keyspace();
    let text = format!("{}\"{}\"{}", "[".repeat(100), "x".repeat(500_000), "]".repeat(100));
    keyspace.call(&["JSON.SET", "d", "$", &text]);
    keyspace.call(&["JSON.SET", "l", "$", &format!("[{}0]", "0,".repeat(2000))]);
    keyspace.env.max_string = 10 << 20;
    let long = "y".repeat(10_000);
    for line in [
        "JSON.GET d $..*".to_owned(),
        "JSON.MGET d $..*".to_owned(),
        "JSON.RESP d $..*".to_owned(),
        format!("JSON.GET l INDENT {long}"),
        format!("JSON.SET l $.* '\"{long}\"'"),
        format!("JSON.ARRAPPEND d $..*..* '\"{long}\"'"),
    ] {
        let (reply, allocated) = cost(&mut keyspace, &line);
        assert!(reply.contains("proto-max-bulk-len"), "{line:.30}: {reply:.100}");
        assert!(allocated < 8 << 20, "{line:.30}: {allocated}");
    }
    // Full memory does not prevent a plain read.
    keyspace.env.max_memory = 1;
    assert!(keyspace.raw(&["JSON.GET", "d"]).len() > text.len());
    assert!(keyspace.run("JSON.GET d $[0,0,0,0,0,0,0,0]").contains("OOM"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn saving_a_large_document_holds_only_a_part_of_its_text() {
    let mut keyspace = keyspace();
    let text = format!(r#"[{},"{}",[],{{}}]"#, large_document(), r#"\u0001\"é"#.repeat(400_000));
    assert_eq!(keyspace.call(&["JSON.SET", "k", "$", &text]), "OK");
    let dump = keyspace.raw(&["DUMP", "k"]);
    let payload = &dump[dump.iter().position(|byte| *byte == b'\n').unwrap() + 1..dump.len() - 2];
    assert_eq!(keyspace.call(&[&b"RESTORE"[..], b"copy", b"0", payload]), "OK");
    assert!(keyspace.raw(&["JSON.GET", "copy"]).ends_with(format!("\n{text}\r\n").as_bytes()));

    let document = keyspace.look(|space| {
        let key = space.key(b"k");
        match space.find_to_write(&key).map(|view| view.payload()) {
            Some(structures::entry::Payload::Value(value::Value::Extension(document))) => document.clone(),
            _ => panic!("no document"),
        }
    });
    let before = ALLOCATED.get();
    document.digest(&mut Default::default());
    assert!(ALLOCATED.get() - before < text.len() / 4, "{} bytes", ALLOCATED.get() - before);
}

#[test]
fn a_replayed_write_to_a_missing_path_fails() {
    let mut keyspace = keyspace();
    keyspace.run("JSON.SET k $ {}");
    keyspace.env.is_from_later_redis = true;
    let mset = "JSON.MSET k $.x 1 k $.a.b 1";
    for line in ["JSON.SET k $.a.b 1", "JSON.MERGE k $.a.b 1", "JSON.NUMINCRBY k $.a 1", "JSON.ARRAPPEND k $.a 1", mset]
    {
        for obey in [false, true] {
            keyspace.env.obey = obey;
            assert_eq!(keyspace.run(line).contains("replayed JSON write does not exist"), obey, "{line}");
        }
    }
    keyspace.env.is_from_later_redis = false;
    assert!(!keyspace.run(mset).starts_with('-'));
    assert!(keyspace.run("JSON.MSET k $.a.b 1").starts_with('-'));
}
