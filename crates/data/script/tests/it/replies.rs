//! Scripts and libraries with the replies that a real Valkey gives them (`replies.txt`).
//!
//! The slow tier checks the file against Valkey. To add scripts, run that test with `RUBELLITE_BLESS=1`, which rewrites the replies,
//! and read the diff.

use std::fmt::Write;
use std::{env, fs};

use resp::{OwnedArgs, Proto, Reply};
use script::{Call, Libraries, Runner, Scripts};

use crate::host::{Map, engine, shown};
use crate::peer::{Connection, Peer};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/replies.txt");

/// What every script and function is called with.
const ARGUMENTS: [&str; 4] = ["one", "two", "argument", "12"];
const KEYS: &str = "2";

#[derive(Default)]
struct Case {
    comment: String,
    is_library: bool,
    text: String,
    replies: Vec<String>,
}

/// Reads the file: `>` begins a line of a script, `+` one of a library, `<` a reply, `#` a comment.
fn read(file: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    let mut comment = String::new();
    let mut is_new = true;
    for line in file.lines() {
        let (mark, rest) = (line.chars().next().unwrap_or(' '), line.get(2..).unwrap_or_default());
        match mark {
            ' ' => is_new = true,
            '#' => _ = writeln!(comment, "{line}"),
            '>' | '+' => {
                if is_new {
                    let comment = std::mem::take(&mut comment);
                    cases.push(Case { comment, is_library: mark == '+', ..Case::default() });
                    is_new = false;
                }
                let text = &mut cases.last_mut().unwrap().text;
                *text += if text.is_empty() { "" } else { "\n" };
                *text += rest;
            }
            _ => cases.last_mut().unwrap().replies.push(rest.to_string()),
        }
    }
    cases
}

fn write(cases: &[Case]) -> String {
    let mut file = String::new();
    for case in cases {
        let mark = if case.is_library { '+' } else { '>' };
        if !case.comment.is_empty() {
            _ = writeln!(file, "\n{}", case.comment.trim_end());
        }
        file += "\n";
        case.text.split('\n').for_each(|line| _ = writeln!(file, "{}", format!("{mark} {line}").trim_end()));
        case.replies.iter().for_each(|reply| _ = writeln!(file, "< {reply}"));
    }
    file.trim_start().to_string()
}

/// `\n`, `\0` and the like in the file's texts stay as they are: Lua reads them. Only a library gets a first line.
fn library(case: &Case) -> String {
    format!("#!lua name=stock\n{}", case.text)
}

/// The replies in both protocols, the second only if it is another one.
fn both(mut ask: impl FnMut(Proto) -> String) -> Vec<String> {
    let (two, three) = (ask(Proto::Resp2), ask(Proto::Resp3));
    if two == three { vec![two] } else { vec![two, format!("RESP3: {three}")] }
}

fn ask_peer(case: &Case, peers: &mut [Connection; 2]) -> Vec<String> {
    let mut ask = |proto: Proto, words: &[&str]| shown(&peers[usize::from(proto == Proto::Resp3)].ask(words));
    let [one, two, three, four] = ARGUMENTS;
    if !case.is_library {
        return both(|proto| {
            ask(proto, &["FLUSHALL"]);
            let lets_debug = if case.text.contains("'debug'") { "1" } else { "0" };
            ask(proto, &["DEBUG", "SET-DISABLE-DENY-SCRIPTS", lets_debug]);
            ask(proto, &["EVAL", &case.text, KEYS, one, two, three, four])
        });
    }
    let mut replies = Vec::new();
    replies.extend(both(|proto| {
        ask(proto, &["DEBUG", "SET-DISABLE-DENY-SCRIPTS", "1"]);
        ask(proto, &["FUNCTION", "FLUSH"]);
        ask(proto, &["FUNCTION", "LOAD", &library(case)])
    }));
    if !replies[0].starts_with('-') {
        replies.extend(both(|proto| {
            ask(proto, &["FLUSHALL"]);
            ask(proto, &["FCALL", "f", KEYS, one, two, three, four])
        }));
    }
    replies
}

fn ask_us(case: &Case) -> Vec<String> {
    let (engine, mut runner) = (engine(), Runner::default());
    let arguments = OwnedArgs::from_slices(&ARGUMENTS);
    let call = Call { arguments: arguments.as_args(), keys: 2, memory: 1 << 30, depth: 20_000 };
    let text = |reply: Reply| shown(&reply.bytes.into_vec());
    if !case.is_library {
        return both(|proto| {
            let mut reply = Reply::new(proto);
            match Scripts::new(engine.clone()).evaluate(case.text.as_bytes()) {
                Ok(script) => _ = runner.run(&script, call, &mut Map::default(), &mut reply).unwrap(),
                Err(error) => reply.error(&error),
            }
            text(reply)
        });
    }
    let libraries = Libraries::new(engine);
    let mut reply = Reply::new(Proto::Resp2);
    match libraries.load(library(case).as_bytes(), false, &mut Map::default()) {
        Ok(name) => reply.bulk(&name),
        Err(error) => reply.error(&error),
    }
    let mut replies = vec![text(reply)];
    if !replies[0].starts_with('-') {
        replies.extend(both(|proto| {
            let mut reply = Reply::new(proto);
            match libraries.find(b"f") {
                Some(function) => _ = runner.call(&function, call, &mut Map::default(), &mut reply).unwrap(),
                None => reply.error(&resp::error::script::NO_FUNCTION),
            }
            text(reply)
        }));
    }
    replies
}

/// Notes that somebody's replies are not those of the file.
fn tell(wrong: &mut String, case: &Case, who: &str, replies: &[String]) {
    let shown = |replies: &[String]| replies.join("\n        ");
    _ = writeln!(wrong, "{}\n  {who}: {}\n  file: {}", case.text, shown(replies), shown(&case.replies));
}

#[test]
#[ignore = "slow tier: needs Valkey"]
fn valkey_gives_the_recorded_replies() {
    let mut cases = read(&fs::read_to_string(FILE).unwrap());
    let mut wrong = String::new();
    let peer = Peer::start();
    let mut peers = [peer.connect("2"), peer.connect("3")];
    for case in &mut cases {
        let replies = ask_peer(case, &mut peers);
        if case.replies != replies {
            tell(&mut wrong, case, "peer", &replies);
            case.replies = replies;
        }
    }
    if env::var_os("RUBELLITE_BLESS").is_some() {
        fs::write(FILE, write(&cases)).unwrap();
    } else {
        assert!(wrong.is_empty(), "\n{wrong}");
    }
}

#[test]
fn scripts_answer_as_on_a_real_server() {
    let cases = read(&fs::read_to_string(FILE).unwrap());
    let mut wrong = String::new();
    for case in &cases {
        let ours = ask_us(case);
        if ours != case.replies {
            tell(&mut wrong, case, "ours", &ours);
        }
    }
    assert!(wrong.is_empty(), "\n{wrong}");
    assert!(cases.len() > 200);
}
