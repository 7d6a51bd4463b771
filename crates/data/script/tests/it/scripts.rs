//! The cache of scripts.

use resp::Proto;
use resp::error::script as text;
use script::{Flags, Outcome, Scripts, Sha};

use crate::host::{Map, engine, run};

fn evaluate(scripts: &Scripts, number: usize) -> Sha {
    scripts.evaluate(format!("return {number}").as_bytes()).unwrap().sha
}

#[test]
fn a_script_is_found_by_its_digest() {
    let scripts = Scripts::new(engine());
    let sha = evaluate(&scripts, 1);
    assert_eq!(&sha.text(), b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
    let found = scripts.find(b"E0E1F9fabfc9d4800c877a703b823ac0578ff8db").unwrap();
    assert_eq!((&found.body[..], found.flags, scripts.len()), (&b"return 1"[..], Flags::default(), 1));
    for text in
        [&b""[..], b"e0e1", b"x0e1f9fabfc9d4800c877a703b823ac0578ff8db", b"f0e1f9fabfc9d4800c877a703b823ac0578ff8db"]
    {
        assert!(scripts.find(text).is_none());
    }
    scripts.flush();
    assert!(scripts.is_empty() && scripts.find(&sha.text()).is_none());
    // Whoever runs it does not notice.
    assert_eq!(run(&found, &[], 0, &mut Map::default(), Proto::Resp2), (":1".to_string(), Outcome::Done));
}

#[test]
fn what_does_not_compile_is_not_kept() {
    let scripts = Scripts::new(engine());
    let reason = b"user_script:1: '=' expected near 'x'";
    assert_eq!(scripts.evaluate(b"x x").err(), Some(text::compile_failed(reason)));
    assert_eq!(scripts.load(b"#!lua flags=x\n").err(), Some(text::shebang_flag(b"x")));
    assert!(scripts.is_empty());
}

#[test]
fn the_latest_five_hundred_that_were_not_loaded_stay() {
    let scripts = Scripts::new(engine());
    let shas: Vec<Sha> = (1..=500).map(|number| evaluate(&scripts, number)).collect();
    let is_there = |number: usize| scripts.find(&shas[number - 1].text()).is_some();
    // Both ways of use count.
    evaluate(&scripts, 1);
    assert!(is_there(2));
    evaluate(&scripts, 1000);
    assert!(is_there(1) && is_there(2) && !is_there(3) && is_there(4) && is_there(500));
    assert_eq!((scripts.len(), scripts.evicted()), (500, 1));

    // Loaded ones take no place of theirs, and an evaluated one that is loaded becomes one.
    scripts.load(b"return 4").unwrap();
    for number in 2000..2600 {
        scripts.load(format!("return 'loaded {number}'").as_bytes()).unwrap();
        evaluate(&scripts, number);
    }
    assert!(is_there(4) && !is_there(500));
    assert_eq!(scripts.len(), 601 + 500);
}

#[test]
fn threads_share_it() {
    let scripts = Scripts::new(engine());
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let scripts = &scripts;
            scope.spawn(move || {
                for number in 0..300 {
                    let body = format!("return {}", (number * 7 + thread) % 650);
                    let script = scripts.evaluate(body.as_bytes()).unwrap();
                    assert_eq!(&script.body[..], body.as_bytes());
                }
            });
        }
    });
    assert!(scripts.len() <= 500);
}
