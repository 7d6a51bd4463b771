//! What the user has asked of a connection and does not have: then nothing is sent that could act elsewhere, or as
//! somebody else.
//!
//! ```text
//!   -n 5, -a, -3, SELECT, AUTH, HELLO ──► wanted ──connect──► refused? ──► unmet ──► commands wait for what settles it
//!   MULTI ──► connection lost ─────────────────────────────────────────────► unmet ──► EXEC, DISCARD
//! ```
//!
//! The peers tell that AUTH or SELECT has failed and go on all the same: `redis-cli -n 99 FLUSHDB` empties database 0.

/// See the head of this file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unmet {
    /// The server does not take the user or the password.
    pub user: bool,
    /// The database cannot be selected.
    pub db: Option<i64>,
    /// The server does not speak RESP3.
    pub protocol: bool,
    /// The connection ended within a transaction.
    pub transaction: bool,
}

impl Unmet {
    pub fn is_any(&self) -> bool {
        *self != Unmet::default()
    }

    /// Why a command is not to be sent now; `None` when it may be, or settles what is open. EXEC and DISCARD end a
    /// transaction that was lost, and are not sent either.
    pub fn withholds(&mut self, command: &[u8]) -> Option<String> {
        let name = command.to_ascii_lowercase();
        if self.transaction {
            match name.as_slice() {
                b"exec" | b"discard" => {
                    self.transaction = false;
                    return Some(
                        "The connection was lost during the transaction: none of its commands were executed."
                            .to_owned(),
                    );
                }
                b"multi" | b"reset" => self.transaction = false,
                _ => {
                    return Some(
                        "Not sent: the transaction was lost with the connection. Use DISCARD to end it.".to_owned(),
                    );
                }
            }
        }
        let settles = |names: &[&str]| names.iter().any(|settler| name == settler.as_bytes());
        if self.user {
            let why = "Not sent: authentication failed. Use AUTH.";
            return (!settles(&["auth", "hello", "reset"])).then(|| why.to_owned());
        }
        if let Some(db) = self.db {
            let why = format!("Not sent: database {db} could not be selected. SELECT another one.");
            return (!settles(&["select", "auth", "hello", "reset"])).then_some(why);
        }
        (self.protocol && !settles(&["hello", "reset"]))
            .then(|| "Not sent: the server does not support RESP3.".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_settles_it_is_sent() {
        let check = |unmet: Unmet, sent: &str, withheld: &str| {
            for name in sent.split(' ') {
                assert_eq!(unmet.clone().withholds(name.as_bytes()), None, "{name}");
            }
            for name in withheld.split(' ') {
                assert!(unmet.clone().withholds(name.as_bytes()).is_some(), "{name}");
            }
        };
        check(Unmet { user: true, db: Some(3), ..Unmet::default() }, "AUTH hello", "SELECT get FLUSHALL");
        check(Unmet { db: Some(3), ..Unmet::default() }, "select AUTH", "get FLUSHDB multi");
        check(Unmet { protocol: true, ..Unmet::default() }, "HELLO", "get");
        check(Unmet { transaction: true, ..Unmet::default() }, "MULTI", "set EXEC discard");
        let mut lost = Unmet { transaction: true, ..Unmet::default() };
        assert!(lost.withholds(b"exec").is_some_and(|text| text.contains("none of its commands")));
        assert_eq!((lost.withholds(b"set"), lost.is_any()), (None, false));
    }
}
