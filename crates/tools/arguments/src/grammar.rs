//! The one grammar of Rubellite's own tools.
//!
//! A tool declares a [`Grammar`]. The binary parses the command line by it, answers `--help` and `--version`, and passes the
//! [`Arguments`] to the tool.

use std::collections::VecDeque;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use crate::flag::Action;
use crate::{Arguments, Flags, bytes, help};

/// Declares a switch, or a flag with a value for each `<placeholder>`. A placeholder that ends in `>...` takes all remaining words.
#[macro_export]
macro_rules! flag {
    ($name:literal, $help:expr) => {
        $crate::Flag::<$crate::Arguments>::new(&[$name], None, $help, $crate::Action::Switch(|it| it.switch_on($name)))
    };
    ($name:literal, $argument:literal, $help:expr) => {{
        let store = |it: &mut $crate::Arguments, words: &[std::ffi::OsString]| it.store($name, $argument, words);
        $crate::Flag::new(&[$name], Some($argument), $help, $crate::Action::Words(store))
    }};
}

/// The command line of one tool.
pub struct Grammar {
    /// The help before the flags. It begins with `Usage:`.
    pub usage: &'static str,
    /// In the order of the help.
    pub flags: &'static [Flags],
    /// The help after the flags.
    pub notes: &'static str,
    /// The most words that are not flags, and what they are: "expected ..." in an error.
    pub operands: (usize, &'static str),
    /// The exit code of a usage error.
    pub usage_code: i32,
}

/// What a command line asks for.
pub enum Parsed {
    Run(Box<Arguments>),
    Help,
    Version,
}

/// Why a tool does not exit with 0.
#[derive(Debug, PartialEq, Eq)]
pub enum Failure {
    /// It exits with [`Grammar::usage_code`].
    Usage(String),
    /// An exit code, and a line for standard error.
    Error(i32, String),
    /// The tool has printed a negative result, and exits with this code.
    Reported(i32),
}

impl Failure {
    /// An error with exit code 1.
    pub fn of(error: impl ToString) -> Failure {
        Failure::Error(1, error.to_string())
    }
}

impl From<String> for Failure {
    fn from(message: String) -> Failure {
        Failure::Usage(message)
    }
}

/// The name that `written` probably stands for: one that is a typing error away, or that has a further word in front.
pub fn similar<'n>(written: &str, names: impl Iterator<Item = &'n str>) -> Option<&'n str> {
    let is_last_word = |name: &str| written.strip_prefix('-').is_some_and(|it| it.len() > 2 && name.ends_with(it));
    let scored = names.map(|name| (strsim::osa_distance(written, name), name));
    scored.filter(|(errors, name)| *errors <= (name.len() / 4).min(2) || is_last_word(name)).min().map(|(_, name)| name)
}

impl Grammar {
    /// The base of a declaration: no flags and no operands.
    pub const EMPTY: Grammar =
        Grammar { usage: "", flags: &[], notes: "", operands: (0, "only options"), usage_code: 1 };

    fn unknown(&self, name: &str) -> String {
        let names = self.flags.iter().copied().flatten().flat_map(|flag| flag.names.iter().copied());
        match similar(name, names) {
            Some(meant) => format!("unknown option {name:?}; did you mean {meant}?"),
            None => format!("unknown option {name:?}; see --help"),
        }
    }

    /// Reads the words after the tool's name. The error is one line.
    pub fn parse(&'static self, words: &[OsString]) -> Result<Parsed, String> {
        let (mut arguments, mut words) = (Arguments::new(self.flags, self.expected()), VecDeque::from(words.to_vec()));
        while let Some(word) = words.pop_front() {
            if word == "--" {
                arguments.operands.append(&mut words);
                break;
            }
            if !bytes(&word).starts_with(b"-") {
                arguments.operands.push_back(word);
                continue;
            }
            let mut parts = bytes(&word).splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
            let (name, attached) = (parts.next().unwrap_or_default().to_string_lossy(), parts.next());
            let flag = match (&*name, arguments.find(&name)) {
                ("--help", _) | ("-h", None) => return Ok(Parsed::Help),
                ("-h", _) if attached.is_none() && words.is_empty() => return Ok(Parsed::Help),
                ("--version", _) => return Ok(Parsed::Version),
                (_, flag) => flag.ok_or_else(|| self.unknown(&name))?,
            };
            attached.into_iter().for_each(|value| words.push_front(value.to_owned()));
            let taken = match (&flag.action, words.make_contiguous()) {
                (Action::Switch(apply), _) if attached.is_none() => {
                    apply(&mut arguments);
                    0
                }
                (Action::Value(apply), [value, ..]) => apply(&mut arguments, bytes(value)).map(|()| 1)?,
                (Action::Words(take), values @ [_, ..]) => take(&mut arguments, values)?,
                _ if flag.argument.is_some() => return Err(format!("{name} needs a value")),
                _ => return Err(format!("{name} takes no value")),
            };
            words.drain(..taken);
        }
        match arguments.operands.get(self.operands.0) {
            // It may be a URI with a password.
            Some(word) if bytes(word).contains(&b'@') => Err(format!("unexpected argument; {}", self.expected())),
            Some(word) => Err(format!("unexpected argument {word:?}; {}", self.expected())),
            None => Ok(Parsed::Run(Box::new(arguments))),
        }
    }

    /// Parses a command line that a program has built, where `--help` is an error too.
    pub fn arguments(&'static self, words: impl IntoIterator<Item: AsRef<OsStr>>) -> Result<Arguments, String> {
        match self.parse(&Vec::from_iter(words.into_iter().map(|word| word.as_ref().to_owned())))? {
            Parsed::Run(arguments) => Ok(*arguments),
            Parsed::Help | Parsed::Version => Err(self.expected()),
        }
    }

    /// The text of `--help`.
    pub fn help(&self) -> String {
        let mut text = format!("{}\n", self.usage);
        text += &help::describe(self.flags, &[("{scheme}", "redis")]);
        help::wrap(&mut text, "  --help", "Show this help.");
        if self.notes.is_empty() { text } else { format!("{text}\n{}", self.notes) }
    }

    /// The error for wrong or missing operands.
    pub fn expected(&self) -> String {
        format!("expected {}; see --help", self.operands.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::{LOGIN, SERVER};

    const OWN: Flags = &[
        flag!("--loud", "Be loud."),
        flag!("--count", "<number>", "How many."),
        flag!("--pair", "<a> <b>", "Two words."),
        flag!("--rest", "<word>...", "All words."),
    ];
    const LOCAL: Grammar = Grammar { usage: "Usage: x\n", flags: &[OWN], operands: (1, "a file"), ..Grammar::EMPTY };
    const REMOTE: Grammar = Grammar { flags: &[OWN, SERVER, LOGIN], ..LOCAL };

    fn read(line: &str) -> Result<Arguments, String> {
        REMOTE.arguments(line.split(' '))
    }

    #[test]
    fn a_value_follows_a_space_or_an_equals_sign() {
        for line in ["--count 5 -p 7 --pair a=1 --loud f", "f --count=4 --count=5 -p=7 --pair=a=1 --loud"] {
            let mut arguments = read(line).unwrap();
            assert_eq!(arguments.number("--count", 1..=9), Ok(Some(5)), "{line}");
            assert_eq!(arguments.values("--pair"), ["a=1", "--loud"]);
            assert_eq!((arguments.server.port, arguments.is_set("--loud")), (7, false));
            assert_eq!((arguments.operand(), arguments.unread(OWN)), (Ok("f".into()), None));
            assert_eq!(arguments.operand(), Err("expected a file; see --help".to_owned()));
        }
    }

    #[test]
    fn a_value_or_a_word_after_two_dashes_may_look_like_a_flag() {
        let mut arguments = read("-a --count=1 -- --loud").unwrap();
        assert_eq!(arguments.server.password.as_deref(), Some(&b"--count=1"[..]));
        assert_eq!((arguments.operand(), arguments.unread(OWN)), (Ok("--loud".into()), None));
        assert_eq!(read("--rest a --help --").unwrap().values("--rest"), ["a", "--help", "--"]);
    }

    #[test]
    fn an_error_is_one_line_without_the_value_of_an_unknown_flag() {
        for (line, expected) in [
            ("--password=secret", "unknown option \"--password\"; see --help"),
            ("--cuont=1", "unknown option \"--cuont\"; did you mean --count?"),
            ("--count", "--count needs a value"),
            ("--user", "--user needs a value"),
            ("--pair a", "--pair needs <a> <b>"),
            ("--loud=no", "--loud takes no value"),
            ("a b", "unexpected argument \"b\"; expected a file; see --help"),
            ("--count 10", "--count needs a number from 1 to 9, not \"10\""),
        ] {
            let error = read(line).and_then(|mut arguments| arguments.number("--count", 1..=9));
            assert_eq!(error, Err(expected.to_owned()), "{line}");
        }
    }

    #[test]
    fn dash_h_is_help_unless_it_names_a_host() {
        for (grammar, line, is_help) in [
            (&REMOTE, "-h db", false),
            (&REMOTE, "-h=db", false),
            (&REMOTE, "f -h", true),
            (&REMOTE, "f g --help --nosuch", true),
            (&LOCAL, "-h f", true),
        ] {
            let words = Vec::from_iter(line.split(' ').map(OsString::from));
            assert_eq!(matches!(grammar.parse(&words).unwrap(), Parsed::Help), is_help, "{line}");
        }
    }
}
