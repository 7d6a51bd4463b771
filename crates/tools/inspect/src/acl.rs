//! The lines of `ACL LIST`, kept in a form that can be compared but does not help to guess a password.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use ::acl::{Asked, Declared, Kind, PasswordHash, Reason, Users, Vocabulary};
use command::registry::{Lookup, Mode, Registry};
use resp::args::OwnedArgs;

/// A digest under a key that only this process has.
pub(crate) fn digest(secret: &[u8]) -> String {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    format!("{:016x}", KEY.hash_one(secret))
}

/// A fingerprint of `ACL LOGINS` as the beginning of each masked hash that has it.
pub(crate) fn mask_fingerprint(fingerprint: &[u8]) -> String {
    format!("#{}", digest(fingerprint))
}

/// Replaces each password hash by the digests of its fingerprint and of the whole.
pub(crate) fn mask(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    let mask = |(at, word): (usize, &str)| match word.strip_prefix('#').filter(|_| at > 1).map(str::as_bytes) {
        Some(hex) => {
            let fingerprint = PasswordHash::from_hex(hex).map(|hash| hash.fingerprint());
            mask_fingerprint(&fingerprint.unwrap_or_default()) + &digest(hex)
        }
        None => word.to_owned(),
    };
    line.split(' ').enumerate().map(mask).collect::<Vec<_>>().join(" ")
}

/// Rules that only some versions list, or that do not limit what a client may do.
const IMPLIED: [&str; 5] = ["sanitize-payload", "skip-sanitize-payload", "alldbs", "resetchannels", "off"];

pub(crate) struct User<'a> {
    line: &'a str,
    pub name: &'a str,
    pub is_on: bool,
    pub is_nopass: bool,
    pub passwords: BTreeSet<&'a str>,
    /// The rules for keys, channels and commands, in their order.
    pub permissions: Vec<&'a str>,
    /// The roles that it holds.
    pub roles: Vec<User<'a>>,
}

impl<'a> User<'a> {
    pub fn parse(line: &'a str) -> Option<User<'a>> {
        User::parse_as("user ", line)
    }

    /// Looks up its roles among the `lines` of its server.
    pub fn with_roles(self, lines: &'a [String]) -> User<'a> {
        let held = self.permissions.iter().find_map(|rule| rule.strip_prefix("role=")).unwrap_or_default();
        User {
            roles: User::roles(lines).filter(|role| held.split(',').any(|name| name == role.name)).collect(),
            ..self
        }
    }

    /// The roles among the lines of `ACL LIST`, in which they come first.
    pub fn roles(lines: &'a [String]) -> impl Iterator<Item = User<'a>> {
        lines.iter().map_while(|line| User::parse_as("role ", line))
    }

    fn parse_as(keyword: &str, line: &'a str) -> Option<User<'a>> {
        let mut words = line.strip_prefix(keyword)?.split(' ');
        let (name, (passwords, permissions, roles)) = (words.next()?, Default::default());
        let mut user = User { line, name, is_on: false, is_nopass: false, passwords, permissions, roles };
        for word in words.filter(|word| !IMPLIED.contains(word)) {
            match word {
                "on" => user.is_on = true,
                "nopass" => user.is_nopass = true,
                _ if word.starts_with('#') => drop(user.passwords.insert(word)),
                _ => user.permissions.push(word),
            }
        }
        Some(user)
    }

    /// Whether both have the same rules, apart from an order that does not matter.
    pub fn has_permissions_of(&self, other: &User<'_>) -> bool {
        self.runs().eq(other.runs())
    }

    /// The rules that it lacks for these commands, such as `+psync` or `&channel`. `mode` is that of its server.
    pub fn missing_rules(&self, mode: Mode, commands: &[&[&str]]) -> Vec<String> {
        static SERVER: LazyLock<Registry> = LazyLock::new(|| Registry::new(Mode::Server));
        static SENTINEL: LazyLock<Registry> = LazyLock::new(|| Registry::new(Mode::Sentinel));
        let registry: &Registry = if mode == Mode::Sentinel { &SENTINEL } else { &SERVER };
        // A server that limits channels lists `resetchannels`.
        let known = Vocabulary { registry, all_channels: true };
        // Each role is tried as another user, because one selector must allow all of a command.
        let mut trials = Vec::new();
        for line in [self].into_iter().chain(&self.roles).map(|it| it.line) {
            let rules = line.split(' ').skip(2).filter(|rule| !rule.starts_with('#'));
            let words: Vec<Vec<u8>> = ["trial"].into_iter().chain(rules).map(Vec::from).collect();
            let Ok(Declared { name, rules }) = Declared::parse(Kind::User, &words, known) else { return Vec::new() };
            // A rule for a command that Rubellite does not have is skipped.
            let apply = |users: Users, rule: &Vec<u8>| users.with(&name, &[rule.as_slice()], known).unwrap_or(users);
            trials.extend(rules.iter().fold(Users::default(), apply).named(&name).cloned());
        }
        let missing = |command: &&[&str]| {
            let owned = OwnedArgs::from_slices(command);
            let args = owned.as_args();
            let Lookup::Found(id) = registry.lookup(&args) else { return None };
            let row = registry.row(id);
            let denials = trials.iter().map(|it| it.check(&Asked { id, row, args, db: 0, databases: 1 }).err());
            let denied = denials.collect::<Option<Vec<_>>>()?.into_iter().max_by_key(|denied| denied.reason)?;
            match denied.reason {
                Reason::Command => Some(format!("+{}", row.fullname)),
                Reason::Channel => Some(format!("&{}", command.get(denied.at)?)),
                Reason::Database | Reason::Key => None,
            }
        };
        let mut rules: Vec<String> = commands.iter().filter_map(missing).collect();
        rules.dedup();
        rules
    }

    /// Neighbouring rules that all grant commands, all revoke them, or all name keys or channels can be in any order.
    fn runs(&self) -> impl Iterator<Item = BTreeSet<&str>> {
        let kind = |rule: &str| rule.chars().next().filter(|first| "+-(".contains(*first));
        self.permissions.chunk_by(move |a, b| kind(a) == kind(b)).map(|run| run.iter().copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_hidden_but_stay_comparable() {
        let line = mask(b"user #a on #8bc8-hash ~* +@all");
        assert!(line.starts_with("user #a on #") && !line.contains("8bc8-hash"), "{line}");
        assert_eq!(line, mask(b"user #a on #8bc8-hash ~* +@all"));
        assert_ne!(line, mask(b"user #a on #other ~* +@all"));
    }

    #[test]
    fn a_masked_hash_begins_with_its_masked_fingerprint() {
        let [one, other] = [b"one", b"two"].map(|password| PasswordHash::of(password));
        let line = mask(&[b"user a on #", &one.hex()[..]].concat());
        let has = |hash: PasswordHash| line.contains(&mask_fingerprint(&hash.fingerprint()));
        assert_eq!([has(one), has(other)], [true, false]);
    }

    #[test]
    fn the_roles_of_a_user_count() {
        let lines = ["role r -@all +ping", "role s -@all +info", "user a on #1 -@all role=r"].map(str::to_owned);
        let user = User::parse(&lines[2]).unwrap().with_roles(&lines);
        assert_eq!(user.missing_rules(Mode::Server, &[&["PING"], &["INFO"]]), ["+info"]);
    }

    #[test]
    fn missing_rules_are_named() {
        let missing = |rules: &str| {
            let commands: [&[&str]; 3] = [&["PING"], &["CONFIG", "REWRITE"], &["SUBSCRIBE", "news"]];
            User::parse(&format!("user a on #1 {rules}")).unwrap().missing_rules(Mode::Server, &commands).join(" ")
        };
        assert_eq!(missing("&* +@all -no.such"), "");
        assert_eq!(missing("resetchannels +@all -@admin"), "+config|rewrite &news");
        assert_eq!(missing("resetchannels -@all +config (resetchannels &n* -@all +subscribe)"), "+ping");
    }

    #[test]
    fn the_order_of_rules_matters_only_between_grants_and_revocations() {
        let same = |a, b| User::parse(a).unwrap().has_permissions_of(&User::parse(b).unwrap());
        assert!(same("user a on ~a ~b -@all +get +set", "user a off ~b ~a resetchannels -@all +set +get"));
        assert!(!same("user a +@all -@read +get", "user a +@all +get -@read"));
    }
}
