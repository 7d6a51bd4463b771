//! Roles: named sets of selectors, which a user holds in addition to its own.
//!
//! A role is a [`User`] without a login. Each user points to the current version of its roles, so a check needs no lookup,
//! and a change of a role replaces the users that hold it.

use std::sync::Arc;

use resp::error::Error;
use resp::error::acl::{self as error, reason};

use crate::rule::{RuleError, Vocabulary};
use crate::user::User;
use crate::users::Users;

/// What precedes the name of a role in its [key](Kind::key). No user's name has a space.
const ROLE_PREFIX: &[u8] = b"role ";

/// What a line of rules describes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A user.
    User,
    /// A role.
    Role,
}

impl Kind {
    /// The kind of a line that begins with this word, which is `user` or `role`.
    pub fn of_keyword(word: &[u8]) -> Kind {
        if word.eq_ignore_ascii_case(b"role") { Kind::Role } else { Kind::User }
    }

    /// The first word of its lines.
    pub fn keyword(self) -> &'static str {
        match self {
            Kind::User => "user",
            Kind::Role => "role",
        }
    }

    /// The name in a table that has both users and roles.
    pub fn key(self, name: &[u8]) -> Vec<u8> {
        match self {
            Kind::User => name.to_vec(),
            Kind::Role => [ROLE_PREFIX, name].concat(),
        }
    }

    /// The kind and the name of such a key.
    pub fn split(key: &[u8]) -> (Kind, &[u8]) {
        key.strip_prefix(ROLE_PREFIX).map_or((Kind::User, key), |name| (Kind::Role, name))
    }
}

/// The [keys](Kind::key) of the roles that a user holds, from its rules as [`crate::Declared::of`] writes them.
pub fn held_roles(rules: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let lists = rules.iter().filter_map(|rule| rule.strip_prefix(b"role="));
    lists.flat_map(|list| list.split(|byte| *byte == b',')).map(|name| Kind::Role.key(name)).collect()
}

/// Fails for a name that could not be read back from a file or from a `role=` list.
pub(crate) fn check_name(name: &[u8]) -> Result<(), RuleError> {
    let fault = |byte: &u8| match byte {
        b',' => Some(reason::ROLE_COMMA),
        b'"' | b'\'' | b'\\' => Some(reason::ROLE_QUOTE),
        _ => (!byte.is_ascii_graphic()).then_some(reason::ROLE_UNPRINTABLE),
    };
    let fault = if name.is_empty() { Some(reason::ROLE_EMPTY) } else { name.iter().find_map(fault) };
    fault.map_or(Ok(()), |why| Err(RuleError::RoleName(why)))
}

impl Users {
    /// All roles, by name.
    pub fn roles(&self) -> impl Iterator<Item = &User> {
        self.roles.values().map(Arc::as_ref)
    }

    /// A role by its name.
    pub fn role(&self, name: &[u8]) -> Option<&User> {
        self.roles.get(name).map(Arc::as_ref)
    }

    /// The roles and then the users, as files and `ACL LIST` have them.
    pub fn entries(&self) -> impl Iterator<Item = &User> {
        self.roles().chain(self.iter())
    }

    /// A user or a role by its [key](Kind::key).
    pub fn entry(&self, key: &[u8]) -> Option<&User> {
        match Kind::split(key) {
            (Kind::User, name) => self.named(name),
            (Kind::Role, name) => self.role(name),
        }
    }

    /// The users that hold a role. O(users).
    pub fn holders(&self, role: &[u8]) -> impl Iterator<Item = &User> {
        self.iter().filter(move |user| user.roles().any(|held| held.name == role))
    }

    /// The same with a role created or changed by these rules.
    pub fn with_role(&self, name: &[u8], rules: &[&[u8]], words: Vocabulary<'_>) -> Result<Self, Error> {
        check_name(name).map_err(|why| error::role_name(why.text()))?;
        let role = self.role(name).cloned().unwrap_or_else(|| User::new(Kind::Role, name, words));
        self.with_rules(role, rules, words).map_err(|refused| refused.error(Kind::Role))
    }

    /// The same without these roles. Fails if a user holds one of them.
    pub fn without_roles<'a>(&self, names: impl Iterator<Item = &'a [u8]>) -> Result<Self, Error> {
        let mut users = self.clone();
        for name in names.filter(|name| self.roles.contains_key(*name)) {
            if self.holders(name).next().is_some() {
                return Err(error::role_in_use(name));
            }
            users.set_role(name, None);
        }
        Ok(users)
    }

    /// Applies one rule, which may name the roles of this table.
    pub(crate) fn apply(&self, user: &mut User, rule: &[u8], words: Vocabulary<'_>) -> Result<(), RuleError> {
        user.apply(rule, words)?;
        for held in &mut user.roles {
            *held = self.roles.get(&held.name).ok_or(RuleError::UnknownRole)?.clone();
        }
        Ok(())
    }

    /// Adds or replaces a role, also in the users that hold it.
    pub(crate) fn put_role(&mut self, role: User) {
        let role = Arc::new(role);
        self.set_role(&role.name, Some(role.clone()));
        let holders = Vec::from_iter(self.holders(&role.name).cloned());
        for mut user in holders {
            user.roles.iter_mut().filter(|held| held.name == role.name).for_each(|held| *held = role.clone());
            self.put(user);
        }
    }

    /// Removes the roles for which `stays` is false. The caller replaces or removes the users that hold them.
    pub(crate) fn retain_roles(&mut self, stays: impl Fn(&User) -> bool) {
        let before = self.roles.clone();
        before.values().filter(|role| !stays(role)).for_each(|role| self.set_role(&role.name, None));
    }

    fn set_role(&mut self, name: &[u8], role: Option<Arc<User>>) {
        self.digest ^= role.as_deref().map_or(0, User::digest) ^ self.role(name).map_or(0, User::digest);
        let roles = Arc::make_mut(&mut self.roles);
        match role {
            Some(role) => roles.insert(name.to_vec(), role),
            None => roles.remove(name),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Try, words};
    use crate::{Declared, Misdeclared};

    const FILE: &str = "user bob on nopass role=reader,admin\nrole reader ~a* +get (~b* &news +set)\nrole admin";

    fn load(text: &str) -> Result<Users, String> {
        Users::default().load(text.as_bytes(), b"f", words()).map_err(|why| String::from_utf8(why).unwrap())
    }

    fn declared(users: &Users) -> Vec<Declared> {
        users.entries().map(Declared::of).collect()
    }

    #[test]
    fn a_change_of_a_role_reaches_its_users() {
        let users = load(FILE).unwrap();
        let (id, bob) = (users.id(b"bob").unwrap(), users.named(b"bob").unwrap());
        assert_eq!([bob.tries("get a"), bob.tries("set b v")], ["", ""]);
        assert_ne!(bob.tries("set a v"), "");

        let free = users.with_role(b"admin", &[b"~*", b"&*", b"+@all"], words()).unwrap();
        assert!(!users.is_free(id) && free.is_free(id) && free.are_all_free());
        let narrow = users.with_role(b"reader", &[b"clearselectors"], words()).unwrap();
        let narrowed = narrow.named(b"bob").unwrap();
        assert_ne!(narrowed.tries("set b v"), "");
        assert!(!narrowed.allows_all_of(bob));
        assert_eq!(narrowed.channels_left(bob), Some(Vec::new()));
    }

    #[test]
    fn a_role_is_no_user() {
        let users = load(FILE).unwrap();
        for name in [&b"reader"[..], b"role reader"] {
            assert!(users.named(name).is_none() && users.without(name).is_none());
        }
        assert!(Declared::parse(Kind::User, &[b"role reader".to_vec()], words()).is_err());
    }

    #[test]
    fn roles_survive_files_and_declarations() {
        let users = load(FILE).unwrap();
        let saved = load(str::from_utf8(&crate::acl_lines(&users).concat()).unwrap()).unwrap();
        let mut reversed = declared(&users);
        reversed.reverse();
        for copy in [saved, Users::default().replaced_by(&reversed, words()).unwrap()] {
            assert!(copy.entries().eq(users.entries()));
            assert_eq!(copy.digest(), users.digest());
        }
        let empty = users.load(b"", b"f", words()).unwrap();
        assert_eq!((empty.roles().count(), empty.digest()), (0, Users::default().digest()));
        assert_ne!(empty.with_role(b"unused", &[], words()).unwrap().digest(), empty.digest());
    }

    #[test]
    fn a_replacement_updates_unchanged_users_and_needs_their_roles() {
        let (users, next) = (load(FILE).unwrap(), load(&FILE.replace("+get", "+del")).unwrap());
        assert!(users.replaced_by(&declared(&next), words()).unwrap().entries().eq(next.entries()));
        let mut without_role = declared(&users);
        without_role.retain(|it| it.name != b"role admin");
        let refused = users.replaced_by(&without_role, words()).unwrap_err();
        std::assert_matches!(refused, Misdeclared::Rule { why: RuleError::UnknownRole, .. });
    }

    #[test]
    fn faults_of_a_file_are_named() {
        for (text, fault) in [
            ("role", "f:1: role line requires a role name"),
            ("role a,b", "f:1: invalid role name 'a,b': Role names can't contain commas"),
            ("role a\nrole a", "Duplicate role 'a' found on line 2"),
            ("role a >secret", "f:1: Error in role 'a': Syntax error"),
            ("user a role=none", "f:1: The specified ACL role does not exist"),
        ] {
            let error = load(text).unwrap_err();
            assert!(error.contains(fault) && !error.contains("secret"), "{error}");
        }
    }
}
