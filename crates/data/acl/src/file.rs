//! Users as text: lines of a configuration file, the ACL file, rules that were cut at spaces.

use std::collections::HashSet;

use sha2::{Digest, Sha256};

use crate::roles::{self, Kind};
use crate::rule::{RuleError, Vocabulary, has_space};
use crate::user::User;
use crate::users::Users;

/// A `user` or `role` line of a configuration file: the name, then the rules.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Declared {
    /// The name, as a [key](Kind::key).
    pub name: Vec<u8>,
    /// The rules, selectors in one piece.
    pub rules: Vec<Vec<u8>>,
}

impl Declared {
    /// Reads the words after `user` or `role`. Unknown commands and roles pass, because [`Users::declare`] reports them with
    /// the user's name. The error is the word at fault, and why.
    pub fn parse(kind: Kind, words: &[Vec<u8>], known: Vocabulary<'_>) -> Result<Self, (Vec<u8>, RuleError)> {
        let Some((name, rules)) = words.split_first() else { return Err((Vec::new(), RuleError::Syntax)) };
        let checked = match kind {
            Kind::User => (Kind::split(name).0 == Kind::User).ok_or(RuleError::Syntax),
            Kind::Role => roles::check_name(name),
        };
        checked.map_err(|why| (name.clone(), why))?;
        let rules: Vec<&[u8]> = rules.iter().map(Vec::as_slice).collect();
        let rules = merge(&rules).map_err(|at| (at, RuleError::Syntax))?;
        let mut trial = User::new(kind, b"", known);
        for rule in &rules {
            match trial.apply(rule, known) {
                Ok(()) | Err(RuleError::Unknown) => {}
                Err(why) => return Err((rule.clone(), why)),
            }
        }
        Ok(Declared { name: kind.key(name), rules })
    }

    /// What makes an equal user.
    pub fn of(user: &User) -> Self {
        Declared { name: user.key(), rules: user.rules() }
    }
}

/// Why the users of a configuration file are refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Misdeclared {
    /// A name has white space in it.
    Name,
    /// A rule of a user.
    Rule {
        /// The rule.
        rule: Vec<u8>,
        /// The user.
        user: Vec<u8>,
        /// What is wrong.
        why: RuleError,
    },
}

impl Users {
    /// The same with the users that a configuration file declares. A declared default user begins anew.
    pub fn declare(&self, declared: &[Declared], words: Vocabulary<'_>) -> Result<Self, Misdeclared> {
        let mut users = self.clone();
        let of_kind = |kind| declared.iter().filter(move |it| Kind::split(&it.name).0 == kind);
        for Declared { name: key, rules } in of_kind(Kind::Role).chain(of_kind(Kind::User)) {
            let (kind, name) = Kind::split(key);
            if has_space(name) || kind == Kind::Role && roles::check_name(name).is_err() {
                return Err(Misdeclared::Name);
            }
            let mut user = User::new(kind, name, words);
            for rule in rules {
                users.apply(&mut user, rule, words).map_err(|why| Misdeclared::Rule {
                    rule: rule.clone(),
                    user: key.clone(),
                    why,
                })?;
            }
            users.put(user);
        }
        Ok(users)
    }

    /// Exactly these users, in the places of those of now. Only those that differ are parsed.
    pub fn replaced_by(&self, declared: &[Declared], words: Vocabulary<'_>) -> Result<Self, Misdeclared> {
        let (mut users, keys) = (self.clone(), HashSet::<_>::from_iter(declared.iter().map(|it| &it.name)));
        users.retain_roles(|role| keys.contains(&role.key()));
        let lacks_role = |user: &User| user.roles().any(|role| users.role(&role.name).is_none());
        let differs =
            |it: &&Declared| users.entry(&it.name).is_none_or(|user| user.rules() != it.rules || lacks_role(user));
        let users = users.declare(&Vec::from_iter(declared.iter().filter(differs).cloned()), words)?;
        Ok(users.exactly(declared.iter().filter_map(|it| users.entry(&it.name).cloned()).collect()))
    }

    /// The users that an ACL file holds, in the places of those of now. On error all that is wrong is told in one line, and
    /// nothing changes. `path` is what the file is called in it.
    pub fn load(&self, text: &[u8], path: &[u8], words: Vocabulary<'_>) -> Result<Self, Vec<u8>> {
        let path = String::from_utf8_lossy(path).into_owned();
        let mut errors = Vec::new();
        let text = plaintext::decode(text).unwrap_or_else(|foreign| {
            errors.extend_from_slice(format!("{path}: {foreign}. ").as_bytes());
            Default::default()
        });
        let (mut users, mut with_roles, mut keys) = (Vec::new(), Users::default(), HashSet::new());
        let mut lines = Vec::from_iter((1_usize..).zip(text.split(|c| *c == b'\n').map(trim)));
        // A user may precede its roles.
        lines.sort_by_key(|(_, line)| !line.starts_with(b"role"));
        for (number, line) in lines {
            let mut tell = |text: String| errors.extend_from_slice(text.as_bytes());
            if line.is_empty() || line.starts_with(b"#") {
                continue;
            }
            // No rule has a tab in it, so a tab can only part rules.
            let parts: Vec<&[u8]> = line.split(|c| matches!(c, b' ' | b'\t')).collect();
            let [keyword @ (b"user" | b"role"), name, rules @ ..] = parts.as_slice() else {
                tell(match line {
                    b"role" => format!("{path}:{number}: role line requires a role name. "),
                    _ => format!("{path}:{number} should start with user keyword followed by the username. "),
                });
                continue;
            };
            let (kind, shown) = (Kind::of_keyword(keyword), String::from_utf8_lossy(name));
            if let (Kind::Role, Err(why)) = (kind, roles::check_name(name)) {
                tell(format!("{path}:{number}: invalid role name '{shown}': {}. ", why.text()));
                continue;
            }
            if has_space(name) {
                tell(format!("'{path}:{number}: username '{shown}' contains invalid characters. "));
                continue;
            }
            if !keys.insert(kind.key(name)) {
                tell(format!("WARNING: Duplicate {} '{shown}' found on line {number}. ", kind.keyword()));
                continue;
            }
            let mut user = User::new(kind, name, words);
            match merge(rules) {
                Err(_) => tell(format!("{path}:{number}: Unmatched parenthesis in selector definition.")),
                Ok(rules) => {
                    let mut told = false;
                    for rule in &rules {
                        match with_roles.apply(&mut user, rule, words) {
                            Ok(()) => {}
                            Err(why @ RuleError::Unknown) => {
                                let rule = String::from_utf8_lossy(rule);
                                let why = why.text();
                                tell(format!("{path}:{number}: Error in applying operation '{rule}': {why}. "));
                            }
                            Err(_) if std::mem::replace(&mut told, true) => {}
                            Err(why) if kind == Kind::Role => {
                                tell(format!("{path}:{number}: Error in role '{shown}': {}. ", why.text()));
                            }
                            Err(why) => tell(format!("{path}:{number}: {}. ", why.text())),
                        }
                    }
                }
            }
            if kind == Kind::Role {
                with_roles.put(user.clone());
            }
            users.push(user);
        }
        if errors.is_empty() {
            return Ok(self.exactly(users));
        }
        errors.extend_from_slice(resp::error::acl::NOTHING_LOADED.as_bytes());
        Err(errors)
    }
}

/// The lines of `ACL LIST`.
pub fn lines(users: &Users) -> Vec<Vec<u8>> {
    users.entries().map(|it| [it.kind.keyword().as_bytes(), &it.name, &it.describe()].join(&b' ')).collect()
}

/// The reply of `ACL DIGEST`: the XOR of the SHA-256 of those lines, in hexadecimal.
pub fn fingerprint(users: &Users) -> [u8; 64] {
    let mut all = [0; 32];
    for line in lines(users) {
        all.iter_mut().zip(Sha256::digest(line)).for_each(|(byte, other)| *byte ^= other);
    }
    structures::number::hex(&all)
}

/// All roles and users as lines of an ACL file, with their ends.
pub fn acl_lines(users: &Users) -> Vec<Vec<u8>> {
    users.entries().map(|user| [&user.acl_line()[..], b"\n"].concat()).collect()
}

/// Puts together selectors that were cut at their spaces. The error is the piece whose parenthesis is never closed.
pub(crate) fn merge(rules: &[&[u8]]) -> Result<Vec<Vec<u8>>, Vec<u8>> {
    let mut merged = Vec::with_capacity(rules.len());
    let mut open: Option<(&[u8], Vec<u8>)> = None;
    for rule in rules {
        let closes = rule.last() == Some(&b')');
        match &mut open {
            None if rule.first() == Some(&b'(') && !closes => open = Some((rule, rule.to_vec())),
            None => merged.push(rule.to_vec()),
            Some((_, text)) => {
                text.push(b' ');
                text.extend_from_slice(rule);
                if closes {
                    merged.extend(open.take().map(|(_, text)| text));
                }
            }
        }
    }
    match open {
        Some((start, _)) => Err(start.to_vec()),
        None => Ok(merged),
    }
}

fn trim(text: &[u8]) -> &[u8] {
    let is_blank = |c: &u8| matches!(c, b' ' | b'\t' | b'\r' | b'\n');
    let start = text.iter().position(|c| !is_blank(c)).unwrap_or(text.len());
    let end = text.iter().rposition(|c| !is_blank(c)).map_or(start, |at| at + 1);
    &text[start..end]
}
