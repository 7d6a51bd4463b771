//! The remedies of `rubellite doctor`, applied to Rubellite, Redis and Valkey.

use e2e::{Program, Server};

use crate::support::doctor::run;

#[test]
fn a_remedy_does_away_with_its_finding() {
    let all = std::iter::once(Program::ours()).chain(Program::peers());
    for program in all {
        let server = Server::start_program(&program, &["--appendonly", "no", "--enable-debug-command", "no"]);
        server.run("SET key value");
        let place = format!("127.0.0.1:{}", server.port());
        let Some((code, text)) = run(&["doctor", &place]) else { return };
        assert!(code == 1 && text.contains("[nothing-kept]"), "{}: {text}", program.name);
        let remedy = text.lines().find_map(|line| line.trim().strip_prefix("> rubellite cli "));
        let words = remedy.filter(|words| words.ends_with("CONFIG SET appendonly yes")).expect("a command");
        let words: Vec<&str> = std::iter::once("cli").chain(words.split(' ')).collect();
        assert_eq!(run(&words).map(|(_, reply)| reply).as_deref(), Some("OK\n"));
        let (_, text) = run(&["doctor", &place, "--json"]).expect("our program");
        assert!(
            !text.contains("nothing-kept") && text.starts_with("{\"servers\":[{\"address\":\"127.0.0.1:"),
            "{text}"
        );
    }
}
