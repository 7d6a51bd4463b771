//! What may stand where the cursor is. A shell's part is only to ask.

use crate::programs::{self, Entry, Program};

use super::help::Help;

const BASH: &str = r#"# Completions of rubellite for bash.
_rubellite() {
  local IFS=$'\n'
  COMPREPLY=($(rubellite completions --words "${COMP_WORDS[@]:0:COMP_CWORD+1}" 2>/dev/null))
  COMPREPLY=("${COMPREPLY[@]%%$'\t'*}")
}
complete -o bashdefault -o default -F _rubellite rubellite \
  {redis,valkey}-{server,sentinel,cli,benchmark,check-rdb,check-aof}
"#;

const ZSH: &str = r#"#compdef rubellite redis-server redis-sentinel redis-cli redis-benchmark redis-check-rdb redis-check-aof valkey-server valkey-sentinel valkey-cli valkey-benchmark valkey-check-rdb valkey-check-aof
# Completions of rubellite for zsh.
_rubellite() {
  local -a found
  found=("${(@f)$(rubellite completions --words "${(@)words[1,CURRENT]}" 2>/dev/null)}")
  found=("${(@)found:#}")
  if (( $#found )); then
    found=("${(@)found//:/\\:}")
    found=("${(@)found/$'\t'/:}")
    _describe rubellite found
  else
    _files
  fi
}
if [ "$funcstack[1]" = _rubellite ]; then _rubellite "$@"; else compdef _rubellite rubellite; fi
"#;

const FISH: &str = r#"# Completions of rubellite for fish.
for program in rubellite {redis,valkey}-{server,sentinel,cli,benchmark,check-rdb,check-aof}
  complete -c $program -a '(rubellite completions --words (commandline -opc) (commandline -ct) 2>/dev/null)'
end
"#;

pub fn script(shell: &str) -> Option<&'static str> {
    match shell {
        "bash" => Some(BASH),
        "zsh" => Some(ZSH),
        "fish" => Some(FISH),
        _ => None,
    }
}

/// A word, and behind a tab what it means.
type Candidate = (String, String);

/// What could stand in the place of the last of these words, a line each. Nothing where the shell knows better: names of files.
pub fn lines(words: &[String]) -> String {
    let Some((typed, before)) = words.split_last() else { return String::new() };
    let found = candidates(before, typed, super::ask).into_iter().filter(|(word, _)| word.starts_with(typed.as_str()));
    found.map(|(word, help)| format!("{word}\t{help}\n")).collect()
}

/// `ask` is how a program is asked for its help.
fn candidates(before: &[String], typed: &str, ask: impl Fn(&Program) -> Option<Help>) -> Vec<Candidate> {
    let Some((called, rest)) = before.split_first() else { return Vec::new() };
    let called = called.rsplit('/').next().unwrap_or(called);
    let (program, rest) = match (programs::of_link(called), rest) {
        (Some(program), _) => (Some(program), rest),
        (None, [name, rest @ ..]) if name != "help" => (programs::find(name), rest),
        _ => return programs::all().map(|program| (program.name.to_owned(), program.summary.to_owned())).collect(),
    };
    let Some(program) = program else { return Vec::new() };
    if matches!(program.entry, Entry::Server(_)) {
        return if typed.starts_with('-') { directives() } else { Vec::new() };
    }
    let Some(help) = ask(program) else { return Vec::new() };
    // A word behind a flag belongs to the flag; the first that does not begins the command.
    let argument_of =
        |word: &str| help.flags().find(|flag| flag.argument.is_some() && flag.names.iter().any(|name| name == word));
    let mut has_command = false;
    let mut words = rest.iter();
    while let Some(word) = words.next() {
        if argument_of(word).is_some() {
            if words.next().is_none() {
                return Vec::new();
            }
        } else if !word.starts_with('-') {
            has_command = true;
        }
    }
    if typed.starts_with('-') {
        let flags = help.flags().flat_map(|flag| flag.names.iter().map(|name| (name.clone(), first(&flag.help))));
        return flags.collect();
    }
    match program.name {
        _ if has_command => Vec::new(),
        "cli" => commands(typed),
        _ => choices(&help),
    }
}

fn directives() -> Vec<Candidate> {
    let shown = config::directives::all().filter(|directive| !directive.flags.hidden);
    let text =
        |directive: &config::Directive| first(&directive.doc.iter().map(|l| l.trim()).collect::<Vec<_>>().join(" "));
    shown.map(|directive| (format!("--{}", directive.name), text(directive))).collect()
}

/// Commands, in large letters if so much as one was typed.
fn commands(typed: &str) -> Vec<Candidate> {
    let is_large = typed.chars().any(|c| c.is_ascii_uppercase());
    let rows = command::table::rows().filter(|row| !row.fullname.contains('|'));
    rows.map(|row| {
        let name = if is_large { row.fullname.to_uppercase() } else { row.fullname.to_lowercase() };
        (name, row.summary.to_owned())
    })
    .collect()
}

/// Words between which the usage lets choose: `up primary-replica|sentinel|cluster`.
fn choices(help: &Help) -> Vec<Candidate> {
    let words = help.usage.iter().flat_map(|usage| usage.split(' '));
    let choices = words.filter(|word| word.len() > 1 && word.contains('|') && !word.contains(['[', ']', '<', '>']));
    choices.flat_map(|word| word.split('|')).map(|word| (word.to_owned(), String::new())).collect()
}

/// The first sentence.
fn first(text: &str) -> String {
    text.split_once(". ").map_or(text, |(first, _)| first).trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(line: &str) -> String {
        let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let typed = words.pop().unwrap_or_default();
        let ask = |program: &Program| {
            let usage =
                if program.name == "up" { "primary-replica|sentinel|cluster [options]" } else { "[OPTIONS] [cmd]" };
            Some(Help::read(&format!(
                "Usage: x {usage}\n\n  -h <host>                 Host. More.\n  --scan                    Keys.\n"
            )))
        };
        let found = candidates(&words, &typed, ask).into_iter().filter(|(word, _)| word.starts_with(&typed));
        found.map(|(word, help)| format!("{word}={help}")).take(3).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_place_decides_what_may_stand_there() {
        for (line, expect) in [
            ("rubellite benc", "benchmark=benchmark a server"),
            ("rubellite help benc", "benchmark"),
            ("rubellite up s", "sentinel="),
            ("rubellite cli --s", "--scan=Keys"),
            ("/usr/bin/redis-cli -", "-h=Host --scan=Keys"),
            ("redis-cli -h ", ""),
            ("redis-cli -h there zlexc", "zlexcount"),
            ("redis-cli ZLEXC", "ZLEXCOUNT"),
            ("redis-cli get ge", ""),
            ("redis-server --metrics-p", "--metrics-port"),
            ("redis-server red", ""),
        ] {
            let found = complete(line);
            // What the tables say about a word is theirs to change.
            let found = if expect.contains('=') { found.as_str() } else { found.split('=').next().unwrap_or_default() };
            assert_eq!(found, expect, "{line}");
        }
    }
}
