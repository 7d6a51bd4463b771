//! All users of a server, as a value.
//!
//! ```text
//!   names   alice → 2, bob → 1, default → 0          for AUTH, and in the order in which users are listed
//!   slots   [default, bob, alice]                    for commands: a client knows the place of its user
//!   free    0b001                                    whose commands need not be looked at
//! ```
//!
//! A place is given to another only after its user was removed, and removing a user closes its clients before anything else
//! runs.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use resp::error::{self, Error};

use crate::check::{Asked, Denied, Reason};
use crate::file;
use crate::names::Names;
use crate::password::PasswordHash;
use crate::roles::Kind;
use crate::rule::{RuleError, Vocabulary, has_space};
use crate::user::User;

/// A user's place among [`Users`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct UserId(pub u32);

impl UserId {
    /// The default user's.
    pub const DEFAULT: UserId = UserId(0);
    /// That of the user of `member-password`, which has no place in the table.
    pub const MEMBER: UserId = UserId(u32::MAX);
}

/// Places in a shelf.
const SHELF: usize = 64;

type Shelf = Vec<Option<Arc<User>>>;

/// See the head of this file.
#[derive(Clone, Debug)]
pub struct Users {
    names: Names,
    /// By place, in shelves that copies of this value share.
    slots: Vec<Arc<Shelf>>,
    /// Places whose users were removed.
    vacant: Vec<UserId>,
    free: u64,
    /// How many users there are to whom something is forbidden.
    restricted: usize,
    pub(crate) digest: u16,
    pub(crate) roles: Arc<BTreeMap<Vec<u8>, Arc<User>>>,
    member: Option<Arc<User>>,
    /// The table may be outdated, so only the member is admitted.
    is_gated: bool,
    /// A client that has not logged in is the default user, whatever its password.
    admits_anonymous: bool,
}

impl Default for Users {
    fn default() -> Self {
        let (names, slots, vacant, roles, member, is_gated, admits_anonymous) = Default::default();
        let mut users = Users {
            names,
            slots,
            vacant,
            free: 0,
            restricted: 0,
            digest: 0,
            roles,
            member,
            is_gated,
            admits_anonymous,
        };
        users.put(User::unrestricted());
        users
    }
}

/// Why a user was not set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refused {
    /// The name has white space in it.
    Name,
    /// A `(` without its `)`; what begins with it.
    Parenthesis(Vec<u8>),
    /// A rule, and what is wrong with it.
    Rule(Vec<u8>, RuleError),
}

impl Refused {
    /// The error reply of `ACL SETUSER` or `ACL SETROLE`.
    pub fn error(&self, kind: Kind) -> Error {
        match self {
            Refused::Name => error::acl::USERNAME,
            Refused::Parenthesis(at) if kind == Kind::Role => error::acl::unmatched_parenthesis_of_role(at),
            Refused::Parenthesis(at) => error::acl::unmatched_parenthesis(at),
            Refused::Rule(rule, why) => error::acl::modifier(kind.keyword(), rule, why.text()),
        }
    }
}

impl Users {
    /// The users of a server whose configuration says `requirepass`; empty means that no password is needed.
    pub fn with_password(password: &[u8]) -> Self {
        Users::default().with_default_password(Some(password).filter(|password| !password.is_empty()))
    }

    /// The same with this as the only password of the default user; `None` lets it in without.
    pub fn with_default_password(&self, password: Option<&[u8]>) -> Self {
        let mut user = User::clone(self.default_user());
        user.set_password(password);
        let mut users = self.clone();
        users.put(user);
        users
    }

    /// The same, where `requirepass` applies if the default user would otherwise need no password.
    #[must_use]
    pub fn requiring(self, requirepass: Option<&[u8]>) -> Self {
        let is_open = self.default_user().on && self.default_user().nopass;
        if is_open && requirepass.is_some_and(|it| !it.is_empty()) {
            self.with_default_password(requirepass)
        } else {
            self
        }
    }

    /// The same with a member of this name, which has all rights and these space-separated passwords, or without one.
    /// Then the gate opens, because it would admit no user.
    pub fn with_member(&self, name: &[u8], passwords: Option<&[u8]>) -> Self {
        let member = passwords.map(|passwords| Arc::new(User::member(name, passwords)));
        Users { is_gated: self.is_gated && member.is_some(), member, ..self.clone() }
    }

    /// The same, admitting only the member or all users.
    pub fn with_gate(&self, is_gated: bool) -> Self {
        Users { is_gated, ..self.clone() }
    }

    /// The same, where a client needs no login to be the default user, or does. `AUTH` still checks the password.
    pub fn with_anonymous(&self, admits_anonymous: bool) -> Self {
        Users { admits_anonymous, ..self.clone() }
    }

    /// Whether only the member is admitted.
    pub fn is_gated(&self) -> bool {
        self.is_gated
    }

    /// The member, if this is its name.
    pub fn member_named(&self, name: &[u8]) -> Option<&User> {
        self.member.as_deref().filter(|member| member.name == name)
    }

    /// The default user.
    pub fn default_user(&self) -> &User {
        self.get(UserId::DEFAULT).expect("there is always a default user")
    }

    /// Whether a new connection may run commands at once.
    pub fn open(&self) -> bool {
        let user = self.default_user();
        user.nopass && user.on && !self.is_gated || self.admits_anonymous
    }

    /// The user that is let in by this name and password. The member may give its password and the previous one,
    /// separated by a space, so that a node logs in with one command whichever of them its peer knows.
    pub fn authenticate(&self, name: &[u8], password: &[u8]) -> Option<UserId> {
        if let Some(member) = self.member_named(name) {
            return password.splitn(2, |byte| *byte == b' ').any(|it| member.accepts(it)).then_some(UserId::MEMBER);
        }
        let id = self.id(name).filter(|_| !self.is_gated)?;
        self.get(id)?.accepts(password).then_some(id)
    }

    /// Whether any user has this password. O(users).
    pub fn has_password(&self, password: &[u8]) -> bool {
        let hash = PasswordHash::of(password);
        self.iter().chain(self.member.as_deref()).any(|user| user.passwords().contains(&hash))
    }

    /// Whether there is a user of this name.
    pub fn knows(&self, name: &[u8]) -> bool {
        self.names.get(name).is_some()
    }

    /// The place of a user.
    pub fn id(&self, name: &[u8]) -> Option<UserId> {
        self.names.get(name)
    }

    /// The ID of the user as which a client has logged in, which may be the member.
    pub fn id_of_login(&self, name: &[u8]) -> Option<UserId> {
        self.member_named(name).map(|_| UserId::MEMBER).or_else(|| self.id(name))
    }

    /// A user.
    pub fn get(&self, id: UserId) -> Option<&User> {
        let place = id.0 as usize;
        match self.slots.get(place / SHELF) {
            Some(shelf) => shelf.get(place % SHELF)?.as_deref(),
            None => self.member.as_deref().filter(|_| id == UserId::MEMBER),
        }
    }

    /// A user by its name.
    pub fn named(&self, name: &[u8]) -> Option<&User> {
        self.get(self.id(name)?)
    }

    /// All users, by name.
    pub fn iter(&self) -> impl Iterator<Item = &User> {
        self.names.iter().map(|(_, id)| self.get(id).expect("a name leads to a user"))
    }

    /// How many there are.
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// Whether nothing is forbidden to a user: then [`Users::check`] need not be asked.
    #[inline]
    pub fn is_free(&self, id: UserId) -> bool {
        id.0 < 64 && self.free >> id.0 & 1 == 1
    }

    /// Whether nothing is forbidden to any user.
    pub fn are_all_free(&self) -> bool {
        self.restricted == 0
    }

    /// A checksum for comparing the users of two servers. It is too short to confirm a guessed password.
    pub fn digest(&self) -> u16 {
        self.digest
    }

    /// Whether a user may run a command.
    pub fn check(&self, id: UserId, asked: &Asked<'_>) -> Result<(), Denied> {
        match self.get(id) {
            Some(user) if user.is_free() => Ok(()),
            Some(user) => user.check(asked),
            None => Err(Denied { reason: Reason::Command, at: 0 }),
        }
    }

    /// The same with a user created or changed by these rules. O(rules × rows).
    pub fn with(&self, name: &[u8], rules: &[&[u8]], words: Vocabulary<'_>) -> Result<Self, Refused> {
        if has_space(name) {
            return Err(Refused::Name);
        }
        self.with_rules(self.named(name).cloned().unwrap_or_else(|| User::new(Kind::User, name, words)), rules, words)
    }

    /// The same with this user or role, after these rules.
    pub(crate) fn with_rules(&self, mut user: User, rules: &[&[u8]], words: Vocabulary<'_>) -> Result<Self, Refused> {
        for rule in &file::merge(rules).map_err(Refused::Parenthesis)? {
            self.apply(&mut user, rule, words).map_err(|why| Refused::Rule(rule.clone(), why))?;
        }
        let mut users = self.clone();
        users.put(user);
        Ok(users)
    }

    /// The same without a user, unless it is the default one.
    pub fn without(&self, name: &[u8]) -> Option<Self> {
        let mut users = self.clone();
        users.remove(name).then_some(users)
    }

    /// Removes a user, unless it is the default one. Says whether there was one.
    fn remove(&mut self, name: &[u8]) -> bool {
        let Some(id) = self.id(name).filter(|id| *id != UserId::DEFAULT) else { return false };
        self.names.remove(name);
        self.fill(id, None);
        self.vacant.push(id);
        true
    }

    /// Exactly these users and roles. Users that were here before keep their places. Without a default user among them it is
    /// a new one.
    pub(crate) fn exactly(&self, all: Vec<User>) -> Self {
        let mut users = self.clone();
        let stay: HashSet<Vec<u8>> = all.iter().map(User::key).collect();
        users.retain_roles(|role| stay.contains(&role.key()));
        for name in self.names.iter().map(|(name, _)| name).filter(|name| !stay.contains(*name)) {
            if !users.remove(name) {
                users.put(User::unrestricted());
            }
        }
        all.into_iter().filter(|user| self.entry(&user.key()) != Some(user)).for_each(|user| users.put(user));
        users
    }

    /// Adds a user or a role, or replaces the one of its name.
    pub(crate) fn put(&mut self, user: User) {
        if user.kind == Kind::Role {
            return self.put_role(user);
        }
        let id = self.id(&user.name).unwrap_or_else(|| {
            // With nobody in a vacant place, the places are as many as the names.
            let id = self.vacant.pop().unwrap_or(UserId(self.names.len() as u32));
            self.names.insert(&user.name, id);
            id
        });
        self.fill(id, Some(Arc::new(user)));
    }

    fn fill(&mut self, id: UserId, user: Option<Arc<User>>) {
        let is_restricted = |user: &Option<Arc<User>>| user.as_ref().is_some_and(|user| !user.is_free());
        let free = user.as_ref().is_some_and(|user| user.is_free());
        let restricted = is_restricted(&user);
        self.digest ^= user.as_deref().map_or(0, User::digest) ^ self.get(id).map_or(0, User::digest);
        let (shelf, place) = (id.0 as usize / SHELF, id.0 as usize % SHELF);
        if self.slots.len() == shelf {
            self.slots.push(Arc::new(vec![None; SHELF]));
        }
        let before = std::mem::replace(&mut Arc::make_mut(&mut self.slots[shelf])[place], user);
        self.restricted = self.restricted + usize::from(restricted) - usize::from(is_restricted(&before));
        if id.0 < 64 {
            self.free = self.free & !(1 << id.0) | u64::from(free) << id.0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;

    fn with(users: &Users, name: &str, rules: &str) -> Users {
        let rules: Vec<&[u8]> = rules.split(' ').map(str::as_bytes).collect();
        users.with(name.as_bytes(), &rules, words()).unwrap()
    }

    #[test]
    fn the_default_user_comes_in_by_its_password_only() {
        let users = Users::with_password(b"foobared");
        assert!(!users.open());
        assert_eq!(users.authenticate(b"default", b"foobared"), Some(UserId::DEFAULT));
        assert_eq!(users.authenticate(b"default", b"foobare"), None);
        assert_eq!(users.authenticate(b"alice", b"foobared"), None);
        assert!(Users::with_password(b"").authenticate(b"default", b"anything").is_some());
        assert!(users.is_free(UserId::DEFAULT));
    }

    #[test]
    fn places_are_kept_while_their_users_live() {
        let users = with(&with(&Users::default(), "bob", "on"), "alice", "+@all ~* &*");
        let (bob, alice) = (users.id(b"bob").unwrap(), users.id(b"alice").unwrap());
        assert!(!users.is_free(bob) && users.is_free(alice));
        let fewer = users.without(b"bob").unwrap();
        assert!(fewer.get(bob).is_none() && fewer.id(b"alice") == Some(alice));
        assert!(fewer.without(b"default").is_none() && fewer.without(b"bob").is_none());
        let more = with(&fewer, "carol", "on");
        assert_eq!(more.id(b"carol"), Some(bob), "an empty place is used again");
        assert!(!with(&more, "alice", "-get").is_free(alice));
        let names: Vec<_> = more.iter().map(|user| user.name.clone()).collect();
        assert_eq!(names, [b"alice".to_vec(), b"carol".to_vec(), b"default".to_vec()]);
    }

    #[test]
    fn the_digest_depends_on_the_users_and_not_on_their_order() {
        let bob = with(&Users::default(), "bob", "on >a >b ~x ~y +@read -get (+set) (+del)");
        let alice = with(&Users::default(), "alice", "on");
        let both = with(&alice, "bob", "(+del) (+set) ~y ~x >b >a on +@read -get");
        assert_eq!(both.digest(), with(&bob, "alice", "on").digest());
        assert_ne!(both.digest(), bob.digest());
        assert_eq!(both.without(b"alice").unwrap().digest(), bob.digest());
        for change in ["off", "<a", "nopass", "~z", "&c", "+@read", "clearselectors"] {
            assert_ne!(with(&bob, "bob", change).digest(), bob.digest(), "{change}");
        }
    }

    #[test]
    fn a_refused_rule_changes_nothing() {
        let users = with(&Users::default(), "bob", "on");
        let refused = |rules: &[&[u8]]| users.with(b"bob", rules, words()).unwrap_err().error(Kind::User);
        assert_eq!(
            refused(&[b"off", b"+nope"]).text(),
            b"ERR Error in ACL SETUSER modifier '+nope': Unknown command or category name in ACL"
        );
        assert_eq!(
            refused(&[b"(+get", b"~x"]).text(),
            b"ERR Unmatched parenthesis in acl selector starting at '(+get'."
        );
        assert_eq!(users.with(b"b ob", &[], words()).unwrap_err(), Refused::Name);
    }

    #[test]
    fn a_file_is_loaded_as_a_whole() {
        let users = with(&with(&Users::default(), "bob", "on"), "default", "-@all");
        let loaded = users
            .load(b"# Staff\nuser alice on +get ~x\n\n  #user bob on\n user carol  off\r\n", b"users.acl", words())
            .unwrap();
        assert!(loaded.knows(b"alice") && loaded.knows(b"carol") && !loaded.knows(b"bob"));
        assert!(loaded.is_free(UserId::DEFAULT), "a default user that the file does not name is a new one");
        let text = crate::lines(&loaded).join(&b'\n');
        assert_eq!(crate::lines(&users.load(&text, b"f", words()).unwrap()), crate::lines(&loaded));
        let wrong = users.load(b"usr x\nuser a +nope\nuser a on\nuser b nope nope", b"f", words()).unwrap_err();
        assert_eq!(
            String::from_utf8(wrong).unwrap(),
            "f:1 should start with user keyword followed by the username. f:2: Error in applying operation '+nope': Unknown \
             command or category name in ACL. WARNING: Duplicate user 'a' found on line 3. f:4: Syntax error. WARNING: ACL \
             errors detected, no change to the previously active ACL rules was performed"
        );
    }
}
