//! Libraries of functions, beside each other.

use resp::error::script as text;
use resp::{OwnedArgs, Proto, Reply};
use script::{Call, Flags, Libraries, Present, Runner};

use crate::host::{Map, engine, shown};

fn library(name: &str, functions: &[&str]) -> Vec<u8> {
    let register = |name: &&str| format!("redis.register_function('{name}', function() return '{name}' end)\n");
    format!("#!lua name={name}\n{}", functions.iter().map(register).collect::<String>()).into_bytes()
}

fn names(libraries: &Libraries) -> Vec<String> {
    libraries.list(None).iter().map(|library| String::from_utf8_lossy(&library.name).into_owned()).collect()
}

fn call(libraries: &Libraries, name: &[u8]) -> Option<String> {
    let (mut reply, arguments) = (Reply::new(Proto::Resp2), OwnedArgs::from_slices::<&[u8]>(&[]));
    let call = Call { arguments: arguments.as_args(), keys: 0, memory: 64 << 20, depth: 20_000 };
    _ = Runner::default().call(&libraries.find(name)?, call, &mut Map::default(), &mut reply);
    Some(shown(&reply.bytes.into_vec()))
}

#[test]
fn what_is_refused_changes_nothing() {
    let (libraries, host) = (Libraries::new(engine()), &mut Map::default());
    assert_eq!(libraries.load(&library("a", &["one", "two"]), false, host), Ok(b"a".to_vec()));
    for (code, replace, error) in [
        (library("a", &["three"]), false, text::library_exists(b"a")),
        (library("b", &["three", "TWO"]), false, text::function_exists(b"TWO")),
        (library("b", &["three", "Three"]), false, text::FUNCTION_TWICE),
        (library("a", &[]), true, text::NO_FUNCTIONS),
        (library("a", &["one", "a-b"]), true, text::FUNCTION_NAME),
        (b"#!python name=a\n".to_vec(), true, text::no_function_engine(b"python")),
    ] {
        assert_eq!(libraries.load(&code, replace, host), Err(error));
        assert_eq!((call(&libraries, b"One"), libraries.counts()), (Some("$3 one".into()), (1, 2)));
    }
    // Its own functions are no obstacle to a newer version.
    libraries.load(&library("a", &["two", "three"]), true, host).unwrap();
    assert_eq!((call(&libraries, b"one"), call(&libraries, b"THREE")), (None, Some("$5 three".into())));
    assert!(libraries.delete(b"a") && !libraries.delete(b"a"));
    assert_eq!((libraries.counts(), call(&libraries, b"two")), ((0, 0), None));
}

#[test]
fn all_of_a_payload_or_nothing() {
    let (libraries, host) = (Libraries::new(engine()), &mut Map::default());
    libraries.load(&library("a", &["one"]), false, host).unwrap();
    let new = [library("b", &["two"]), library("a", &["three"])];
    assert_eq!(libraries.take(&new, Present::Keep, host), Err(text::restored_library_exists(b"a")));
    let clash = [library("b", &["two"]), library("c", &["one"])];
    assert_eq!(libraries.take(&clash, Present::Replace, host), Err(text::function_exists(b"one")));
    assert_eq!(names(&libraries), ["a"]);
    libraries.take(&new, Present::Replace, host).unwrap();
    assert_eq!((names(&libraries), call(&libraries, b"one")), (vec!["a".into(), "b".into()], None));
    libraries.take(&clash, Present::Flush, host).unwrap();
    assert_eq!((names(&libraries), libraries.codes().len()), (vec!["b".into(), "c".into()], 2));
    assert_eq!(libraries.code_bytes(), libraries.codes().concat().len());
    libraries.flush();
    assert_eq!(libraries.counts(), (0, 0));
}

#[test]
fn functions_tell_about_themselves() {
    let (libraries, host) = (Libraries::new(engine()), &mut Map::default());
    let code = b"#!lua name=Stock\nredis.log(redis.LOG_NOTICE, 'loading')
        redis.register_function{function_name='take', callback=function() end, description='takes one', flags={'no-writes'}}
        redis.register_function('give', function() end)";
    libraries.load(code, false, host).unwrap();
    assert_eq!(host.log.len(), 1, "it runs twice, but speaks once");
    let listed = libraries.list(Some(b"s*"));
    let functions: Vec<_> = Libraries::functions_of(&listed[0]).collect();
    let [take, give] = &functions[..] else { panic!("two functions") };
    assert_eq!(
        (take.name(), take.description(), take.flags().names().collect::<Vec<_>>()),
        (&b"take"[..], Some(&b"takes one"[..]), vec!["no-writes"])
    );
    assert_eq!((give.name(), give.description(), give.flags()), (&b"give"[..], None, Flags::DECLARED));
    assert!(libraries.list(Some(b"t*")).is_empty());
}

#[test]
fn a_library_that_does_not_end_is_refused() {
    let libraries = Libraries::new(engine());
    let mut host = Map { patience: Some(10), ..Map::default() };
    let error = libraries.load(b"#!lua name=a\nwhile true do end", false, &mut host);
    assert_eq!(error, Err(text::registration_failed(text::LOAD_TIMEOUT.text())));
}

#[test]
fn a_logged_message_stays_on_one_line() {
    let (libraries, host) = (Libraries::new(engine()), &mut Map::default());
    let code = br"#!lua name=lib
        redis.log(redis.LOG_WARNING, 'before\r\nafter')
        redis.register_function('f', function() end)";
    libraries.load(code, false, host).unwrap();
    assert_eq!(host.log[0].1, b"before  after");
}
