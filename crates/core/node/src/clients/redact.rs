//! Which arguments must not be seen in MONITOR and in the slow log: passwords.

use command::row::Row;
use config::directives;
use config::redact::{REDACTED, has_userinfo};
use resp::args::Args;
use smallvec::SmallVec;

/// The indexes of the arguments to be hidden, ascending.
pub fn hidden(row: &Row, args: &Args<'_>) -> SmallVec<usize, 4> {
    let is = |at: usize, word: &str| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()));
    match row.fullname {
        "auth" | "syncconfig" => (1..args.len()).collect(),
        "acl|setuser" | "acl|setrole" | "acl|deluser" | "acl|getuser" => (2..args.len()).collect(),
        "hello" => match (1..args.len()).find(|at| is(*at, "auth")) {
            Some(at) => (at + 1..args.len().min(at + 3)).collect(),
            None => SmallVec::new(),
        },
        "config|set" | "config|setlocal" => {
            // After a misspelled name, or a passphrase without quotes, any argument may be a secret.
            if args.len() % 2 == 1 || (2..args.len()).step_by(2).any(|at| directives::find(args.at(at)).is_none()) {
                return (3..args.len()).collect();
            }
            let is_secret = |at: &usize| config::change::is_sensitive(args.at(*at - 1)) || has_userinfo(args.at(*at));
            (3..args.len()).step_by(2).filter(is_secret).collect()
        }
        "migrate" => match (6..args.len()).find(|at| is(*at, "auth") || is(*at, "auth2")) {
            Some(at) if is(at, "auth2") => (at + 1..args.len().min(at + 3)).collect(),
            Some(at) => (at + 1..args.len().min(at + 2)).collect(),
            None => SmallVec::new(),
        },
        // The option is not supported, but a tool for Valkey 9.2 may send it.
        "cluster|migrateslots" => (2..args.len()).skip_while(|at| !is(*at, "auth")).skip(1).collect(),
        _ => SmallVec::new(),
    }
}

/// The arguments with the hidden ones replaced.
pub fn shown<'a>(row: &Row, args: &'a Args<'a>) -> impl Iterator<Item = &'a [u8]> {
    let hidden = hidden(row, args);
    args.iter().enumerate().map(move |(at, arg)| if hidden.contains(&at) { REDACTED } else { arg })
}

#[cfg(test)]
mod tests {
    use super::*;
    use command::registry::{Lookup, Mode, Registry};

    fn check(line: &str, expect: &str) {
        let registry = Registry::new(Mode::Server);
        let owned = resp::args::OwnedArgs::from_slices(&line.split(' ').collect::<Vec<_>>());
        let args = owned.as_args();
        let Lookup::Found(id) = registry.lookup(&args) else { panic!("{line}") };
        let words: Vec<&[u8]> = shown(registry.row(id), &args).collect();
        assert_eq!(String::from_utf8(words.join(&b' ')).unwrap(), expect);
    }

    #[test]
    fn passwords_are_hidden() {
        check("AUTH secret", "AUTH (redacted)");
        check("ACL SETUSER bob on >secret", "ACL SETUSER (redacted) (redacted) (redacted)");
        check("ACL GETUSER bob", "ACL GETUSER (redacted)");
        check("HELLO 3 AUTH me secret SETNAME x", "HELLO 3 AUTH (redacted) (redacted) SETNAME x");
        check("CONFIG SET maxmemory 1 requirepass secret", "CONFIG SET maxmemory 1 requirepass (redacted)");
        check("MIGRATE h 1 k 0 5 AUTH secret KEYS a", "MIGRATE h 1 k 0 5 AUTH (redacted) KEYS a");
        check("CONFIG SET archive-url s3://me:secret@host/b dir /a@b", "CONFIG SET archive-url (redacted) dir /a@b");
        check("CONFIG SET requirepas secret", "CONFIG SET requirepas (redacted)");
        check("CONFIG SET requirepass purple horse", "CONFIG SET requirepass (redacted) (redacted)");
        check("CLUSTER MIGRATESLOTS NODE n AUTH me secret", "CLUSTER MIGRATESLOTS NODE n AUTH (redacted) (redacted)");
        check("SET auth secret", "SET auth secret");
    }
}
