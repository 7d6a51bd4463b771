//! A user: whether it may log in, with which passwords, its selectors and its roles.

use std::collections::HashSet;
use std::sync::Arc;

use resp::inline;
use sha2::{Digest, Sha256};
use structures::glob;

use crate::password::PasswordHash;
use crate::roles::Kind;
use crate::rule::{RuleError, Vocabulary, is};
use crate::selector::Selector;

/// One user, or a role, which has only a name and selectors.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct User {
    /// Which of the two it is.
    pub kind: Kind,
    /// Its name.
    pub name: Vec<u8>,
    /// Whether it may authenticate. Who is in stays in.
    pub on: bool,
    /// Whether any password will do.
    pub nopass: bool,
    passwords: Vec<PasswordHash>,
    root: Selector,
    selectors: Vec<Selector>,
    /// In the order in which they were assigned.
    pub(crate) roles: Vec<Arc<User>>,
}

impl User {
    /// A user as a name alone makes it: off, and allowed nothing.
    pub(crate) fn new(kind: Kind, name: &[u8], words: Vocabulary<'_>) -> Self {
        User { kind, ..Self::blank(name, words.all_channels) }
    }

    fn blank(name: &[u8], all_channels: bool) -> Self {
        User {
            kind: Kind::User,
            name: name.to_vec(),
            on: false,
            nopass: false,
            passwords: Vec::new(),
            root: Selector::new(all_channels),
            selectors: Vec::new(),
            roles: Vec::new(),
        }
    }

    /// The default user as nobody has changed it: allowed everything, without a password.
    pub(crate) fn unrestricted() -> Self {
        let mut user = Self::blank(crate::DEFAULT_USER, true);
        user.root.all_keys = true;
        user.root.allow_all_commands();
        user.on = true;
        user.nopass = true;
        user
    }

    /// A user with all rights and these space-separated passwords.
    pub(crate) fn member(name: &[u8], passwords: &[u8]) -> Self {
        let passwords = passwords.split(|byte| *byte == b' ').map(PasswordHash::of).collect();
        User { name: name.to_vec(), nopass: false, passwords, ..Self::unrestricted() }
    }

    /// Whether every login and command that `before` allows is certain to be allowed still.
    pub fn allows_all_of(&self, before: &User) -> bool {
        let keeps_rights = self.is_free() || before.all_selectors().all(|old| self.all_selectors().any(|it| it == old));
        self.admits_all_of(before) && keeps_rights
    }

    /// The same for logins alone.
    pub fn admits_all_of(&self, before: &User) -> bool {
        let keeps_passwords = !before.nopass && before.passwords.iter().all(|hash| self.passwords.contains(hash));
        (self.on || !before.on) && (self.nopass || keeps_passwords)
    }

    /// The rules that make an equal user out of a new one.
    pub(crate) fn rules(&self) -> Vec<Vec<u8>> {
        let selectors = self.selectors.iter().map(|selector| [b"(", &selector.describe_within()[..], b")"].concat());
        self.root_rules().into_iter().chain(selectors).chain(self.role_rule()).collect()
    }

    /// Its name in a table that has both users and roles.
    pub fn key(&self) -> Vec<u8> {
        self.kind.key(&self.name)
    }

    /// Applies one rule. On error the user may be half changed: the caller drops it. The roles that the rule names are
    /// empty until [`crate::Users::apply`] looks them up.
    pub(crate) fn apply(&mut self, rule: &[u8], words: Vocabulary<'_>) -> Result<(), RuleError> {
        let hash = |hex| PasswordHash::from_hex(hex).ok_or(RuleError::PasswordHash);
        match rule {
            [] => {}
            [b'(', rules @ .., b')'] => self.selectors.push(Selector::parse(rules, words)?),
            _ if is(rule, "clearselectors") => self.selectors.clear(),
            _ if self.kind == Kind::Role => self.root.apply(rule, words)?,
            _ if is(rule, "on") || is(rule, "off") => self.on = is(rule, "on"),
            // Payloads are always checked. The words stand in old files.
            _ if is(rule, "skip-sanitize-payload") || is(rule, "sanitize-payload") => {}
            _ if is(rule, "nopass") || is(rule, "resetpass") => {
                self.nopass = is(rule, "nopass");
                self.passwords.clear();
            }
            [b'>', password @ ..] => self.add_password(PasswordHash::of(password)),
            [b'#', hex @ ..] => self.add_password(hash(hex)?),
            [b'<', password @ ..] => self.remove_password(PasswordHash::of(password))?,
            [b'!', hex @ ..] => self.remove_password(hash(hex)?)?,
            _ if is(rule, "reset") => *self = Self::new(Kind::User, &self.name, words),
            _ if is(rule, "resetroles") => self.roles.clear(),
            _ if rule.get(..5).is_some_and(|start| is(start, "role=")) => {
                let (names, mut seen) = (rule[5..].split(|byte| *byte == b','), HashSet::new());
                if names.clone().any(<[u8]>::is_empty) {
                    return Err(RuleError::Syntax);
                }
                let roles = names.filter(|name| seen.insert(*name)).map(|name| Self::new(Kind::Role, name, words));
                self.roles = roles.map(Arc::new).collect();
            }
            _ => self.root.apply(rule, words)?,
        }
        Ok(())
    }

    /// Sets the one password, or lets everybody in (`requirepass`).
    pub(crate) fn set_password(&mut self, password: Option<&[u8]>) {
        self.passwords = password.map(PasswordHash::of).into_iter().collect();
        self.nopass = password.is_none();
    }

    fn add_password(&mut self, hash: PasswordHash) {
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
        self.nopass = false;
    }

    fn remove_password(&mut self, hash: PasswordHash) -> Result<(), RuleError> {
        let at = self.passwords.iter().position(|known| *known == hash).ok_or(RuleError::NoSuchPassword)?;
        self.passwords.remove(at);
        Ok(())
    }

    /// Whether it may come in by this password.
    pub(crate) fn accepts(&self, password: &[u8]) -> bool {
        if !self.on || self.nopass {
            return self.on;
        }
        let given = PasswordHash::of(password);
        self.passwords.iter().any(|known| known.matches(&given))
    }

    /// The selector that stands outside of parentheses.
    pub fn root(&self) -> &Selector {
        &self.root
    }

    /// Those in parentheses.
    pub fn selectors(&self) -> &[Selector] {
        &self.selectors
    }

    /// The roles that it holds.
    pub fn roles(&self) -> impl Iterator<Item = &User> {
        self.roles.iter().map(Arc::as_ref)
    }

    /// The root, then those in parentheses.
    fn own_selectors(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    /// Its own selectors, then those of its roles.
    #[inline]
    pub(crate) fn all_selectors(&self) -> impl Iterator<Item = &Selector> {
        self.own_selectors().chain(self.roles().flat_map(User::own_selectors))
    }

    /// `role=a,b`, if it holds any.
    fn role_rule(&self) -> Option<Vec<u8>> {
        let names = Vec::from_iter(self.roles().map(|role| &role.name[..]));
        (!names.is_empty()).then(|| [b"role=", &names.join(&b',')[..]].concat())
    }

    /// The hashes of its passwords.
    pub fn passwords(&self) -> &[PasswordHash] {
        &self.passwords
    }

    /// Whether nothing is forbidden to it.
    pub fn is_free(&self) -> bool {
        self.all_selectors().any(Selector::is_free)
    }

    /// The flags that are shown.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> {
        let state = (self.kind == Kind::User).then_some(if self.on { "on" } else { "off" });
        state.into_iter().chain(self.nopass.then_some("nopass"))
    }

    /// Rules that make an equal user, as they are shown.
    pub fn describe(&self) -> Vec<u8> {
        let selectors = self.selectors.iter().map(|selector| [b"(", &selector.describe()[..], b")"].concat());
        self.root_rules().into_iter().chain(selectors).chain(self.role_rule()).collect::<Vec<_>>().join(&b' ')
    }

    /// Its share of [`crate::Users::digest`]. Only the order of command rules affects it.
    pub(crate) fn digest(&self) -> u16 {
        let selectors = self.own_selectors().map(|selector| {
            let mut rules = selector.rules();
            rules.sort_by_cached_key(|rule| (!matches!(rule.first(), Some(b'+' | b'-'))).then(|| rule.clone()));
            rules.join(&b' ')
        });
        let mut parts: Vec<_> = self.passwords.iter().map(PasswordHash::hex).chain(selectors).collect();
        parts.sort();
        parts.extend([self.key(), vec![self.on.into(), self.nopass.into()]]);
        parts.extend(self.role_rule());
        let hash = Sha256::digest(parts.join(&b'\n'));
        u16::from_be_bytes([hash[0], hash[1]])
    }

    /// What is outside of parentheses, rule by rule.
    fn root_rules(&self) -> Vec<Vec<u8>> {
        let flags = self.flags().map(|flag| flag.as_bytes().to_vec());
        let passwords = self.passwords.iter().map(|hash| [b"#", &hash.hex()[..]].concat());
        flags.chain(passwords).chain(self.root.rules()).collect()
    }

    /// The user's line in an ACL file. It is cut at its spaces; only within parentheses words may be quoted.
    pub fn acl_line(&self) -> Vec<u8> {
        let head = [self.kind.keyword().into(), self.name.clone()];
        head.into_iter().chain(self.rules()).collect::<Vec<_>>().join(&b' ')
    }

    /// The user's line in a configuration file, whose words are quoted like all others there.
    pub fn config_line(&self) -> Vec<u8> {
        let mut line = [self.kind.keyword().as_bytes(), b" "].concat();
        inline::word(&mut line, &self.name);
        for rule in self.root_rules() {
            line.push(b' ');
            inline::word(&mut line, &rule);
        }
        for selector in &self.selectors {
            let within = selector.describe_within();
            let whole = [b"(", &within[..], b")"].concat();
            line.push(b' ');
            // Most need no quotes, and are easier to read like that.
            if within == selector.describe() {
                line.extend_from_slice(&whole);
            } else {
                inline::quote(&mut line, &whole);
            }
        }
        if let Some(rule) = self.role_rule() {
            line.push(b' ');
            inline::word(&mut line, &rule);
        }
        line
    }

    /// The channels that subscribers of this user may keep after it has changed from `before`: `None` when it lost none.
    pub fn channels_left(&self, before: &User) -> Option<Vec<Vec<u8>>> {
        if self.all_selectors().any(|selector| selector.all_channels) {
            return None;
        }
        let left: Vec<Vec<u8>> = self.all_selectors().flat_map(|selector| selector.channels.iter().cloned()).collect();
        let keeps = |selector: &Selector| {
            !selector.all_channels && selector.channels.iter().all(|channel| left.contains(channel))
        };
        if before.all_selectors().all(keeps) { None } else { Some(left) }
    }
}

/// Whether one of these patterns allows a channel. A pattern of channels is allowed only by the very same pattern.
pub fn allows_channel(allowed: &[Vec<u8>], channel: &[u8], is_pattern: bool) -> bool {
    allowed.iter().any(|known| if is_pattern { known == channel } else { glob::matches(known, channel) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{user, words};
    use proptest::prelude::*;

    fn described(rules: &str) -> String {
        String::from_utf8(user(rules).describe()).unwrap()
    }

    #[test]
    fn users_are_described_as_the_peers_do() {
        for (rules, expect) in [
            ("", "off resetchannels -@all"),
            ("on nopass +@all ~* &*", "on nopass ~* &* +@all"),
            ("+get -get +config +config|get", "off resetchannels -@all -get +config +config|get"),
            ("+config|get +config|set -config", "off resetchannels -@all -config"),
            ("+@READ +GeT|x", "off resetchannels -@all +@read +get|x"),
            ("~a %R~b %rW~c %W~a %W~b", "off ~a ~b ~c resetchannels -@all"),
            ("%W~x &a &b", "off %W~x resetchannels &a &b -@all"),
            ("db=3,1,3 resetdbs", "off resetchannels resetdbs -@all"),
            ("db=3,1,3", "off resetchannels db=1,3 -@all"),
            ("(+get ~x) (%R~y", "error"),
            (
                "(+get ~x) ( +set %R~y )",
                "off resetchannels -@all (~x resetchannels -@all +get) (%R~y resetchannels -@all +set)",
            ),
            ("on >x reset", "off resetchannels -@all"),
            ("skip-sanitize-payload sanitize-payload", "off resetchannels -@all"),
        ] {
            if expect == "error" {
                let rules: Vec<&[u8]> = rules.split(' ').map(str::as_bytes).collect();
                assert!(crate::Users::default().with(b"bob", &rules, words()).is_err());
            } else {
                assert_eq!(described(rules), expect, "{rules}");
            }
        }
    }

    #[test]
    fn wrong_rules_are_named() {
        for (rule, expect) in [
            ("nonsense", RuleError::Syntax),
            ("+nonsense", RuleError::Unknown),
            ("-@nonsense", RuleError::Unknown),
            ("+config|nonsense", RuleError::Unknown),
            ("+config|get|x", RuleError::FirstArgOfSubcommand),
            ("+get|", RuleError::Syntax),
            ("-select|0", RuleError::Unknown),
            ("%~x", RuleError::Syntax),
            ("%RR~x", RuleError::Syntax),
            ("~a b", RuleError::Syntax),
            ("&a\tb", RuleError::Syntax),
            ("#12", RuleError::PasswordHash),
            ("<absent", RuleError::NoSuchPassword),
            ("db=", RuleError::Syntax),
            ("db=1,", RuleError::Syntax),
            ("db=x", RuleError::Syntax),
            ("db=-1", RuleError::DatabaseRange),
            ("db=99999999999999999999", RuleError::DatabaseRange),
            ("(+get nonsense)", RuleError::Syntax),
        ] {
            let mut bob = User::new(Kind::User, b"bob", words());
            assert_eq!(bob.apply(rule.as_bytes(), words()), Err(expect), "{rule}");
        }
        let mut bob = user("~* &*");
        assert_eq!(bob.apply(b"~x", words()), Err(RuleError::AfterAllKeys));
        assert_eq!(bob.apply(b"&x", words()), Err(RuleError::AfterAllChannels));
    }

    #[test]
    fn who_is_off_does_not_come_in() {
        let mut bob = user("on >secret >other");
        assert!(bob.accepts(b"secret") && bob.accepts(b"other") && !bob.accepts(b"guess"));
        bob.apply(b"<secret", words()).unwrap();
        assert!(!bob.accepts(b"secret"));
        bob.apply(b"off", words()).unwrap();
        assert!(!bob.accepts(b"other"));
        bob.apply(b"nopass", words()).unwrap();
        assert!(!bob.accepts(b"other"));
    }

    #[test]
    fn subscribers_stay_as_long_as_no_channel_is_taken_away() {
        let before = user("&a &b");
        assert_eq!(user("&b &a &c").channels_left(&before), None);
        assert_eq!(user("&*").channels_left(&before), None);
        assert_eq!(user("&a").channels_left(&before), Some(vec![b"a".to_vec()]));
        assert_eq!(user("&a").channels_left(&user("&*")), Some(vec![b"a".to_vec()]));
        assert_eq!(user("&a (&b)").channels_left(&before), None);
    }

    proptest! {
        #[test]
        fn what_is_described_makes_an_equal_user(rules in proptest::collection::vec(proptest::sample::select(vec![
            "on", "off", "nopass", "resetpass", ">one", ">two", "<one", "+@all", "-@all", "+@read", "-@write", "+get", "-get",
            "+config|get", "-config|set", "+config", "-config", "+select|0", "~*", "~a*", "%R~b*", "%W~b*", "resetkeys", "&*", "&c*",
            "resetchannels", "alldbs", "resetdbs", "db=1,2", "(+get ~x)", "(-@all +@hash %R~y &z db=3)", "clearselectors", "reset",
        ]), 0..30)) {
            let mut bob = User::new(Kind::User, b"bob", words());
            for rule in &rules {
                let mut next = bob.clone();
                if next.apply(rule.as_bytes(), words()).is_ok() {
                    bob = next;
                }
            }
            let text = bob.describe();
            let parts: Vec<&[u8]> = text.split(|c| *c == b' ').collect();
            let users = crate::Users::default().with(b"bob", &parts, words()).unwrap();
            let again = users.named(b"bob").unwrap();
            prop_assert_eq!(again.describe(), text);
            for (id, row) in words().rows() {
                for first in [None, Some(b"0".as_slice())] {
                    let allows = |user: &User| {
                        user.all_selectors().map(|selector| selector.allows_command(id, first)).collect::<Vec<_>>()
                    };
                    prop_assert_eq!(allows(again), allows(&bob), "{}", row.fullname);
                }
            }
        }

        #[test]
        fn what_is_written_makes_an_equal_user(
            name in "[a-z#\"'é\\\\]{1,6}",
            patterns in proptest::collection::vec("[a-c*?\\[\\]()\"'#\\\\é:|]{0,6}", 0..6),
            channels in proptest::collection::vec("[a-c*(\"'#\\\\)]{0,5}", 0..4),
            within in any::<bool>(),
        ) {
            let mut bob = User::new(Kind::User, name.as_bytes(), words());
            let mut selector = Selector::new(false);
            for (at, pattern) in patterns.iter().enumerate() {
                let rule = format!("{}{pattern}", ["~", "%R~", "%W~"][at % 3]);
                // Behind `~*` there are no others.
                let _ = match within && at % 2 == 1 {
                    true => selector.apply(rule.as_bytes(), words()),
                    false => bob.apply(rule.as_bytes(), words()),
                };
            }
            for channel in &channels {
                let _ = selector.apply(format!("&{channel}").as_bytes(), words());
                let _ = bob.apply(format!("&{channel}").as_bytes(), words());
            }
            bob.apply(b"+select|it's\"", words()).unwrap();
            bob.selectors.push(selector);
            let mut users = crate::Users::default();
            users.put(bob.clone());
            let text = crate::acl_lines(&users).concat();
            let loaded = crate::Users::default().load(&text, b"f", words());
            let loaded = loaded.map_err(|why| String::from_utf8_lossy(&why).into_owned()).unwrap();
            prop_assert_eq!(loaded.named(name.as_bytes()), Some(&bob));
            // A configuration file's words are split as those of an inline request.
            let line = [bob.config_line(), b" ".to_vec()].concat();
            let split = inline::split_owned(&line).unwrap();
            let declared = crate::Declared::parse(Kind::User, &split[1..], words()).unwrap();
            let users = crate::Users::default().declare(&[declared], words()).unwrap();
            prop_assert_eq!(users.named(name.as_bytes()), Some(&bob));
        }

        #[test]
        fn no_rule_panics(rule in proptest::collection::vec(any::<u8>(), 0..40)) {
            let _ = User::new(Kind::User, b"bob", words()).apply(&rule, words());
        }
    }
}
