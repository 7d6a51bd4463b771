//! The servers' ACL file. It contains only hashes of passwords.

use acl::{Refused, Users, Vocabulary};
use command::registry::{Mode, Registry};

use super::secrets::{Secrets, hash};
use crate::names::SYSTEM_USER;
use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::{Spec, User};

/// Without `@admin`, an application cannot change the users, roles or directives that the operator manages.
const DEFAULT_RULES: &str = "~* &* +@all -@admin +client|list +client|unblock +slowlog +latency +lastsave";
/// What the proxy sends on behalf of each client.
const PROXY_RULES: &str = "+role +cluster|myid +asking +readonly +client|id";

pub struct AclFile {
    pub text: String,
    /// A disabled user named after the hash of the file. A server that has it has loaded this version.
    pub marker: String,
    /// Why some users keep their previous lines.
    pub problem: Option<Problem>,
}

pub fn system_line(password: &str) -> String {
    format!("user {SYSTEM_USER} on #{} ~* &* +@all\n", hash(password))
}

/// One user's fault does not hold back the password of another.
pub fn acl_file(spec: &Spec, secrets: &Secrets) -> AclFile {
    let line = |name: &str, (secret, key): (&str, &str), rules: &str| -> Result<String, Problem> {
        let previous = secrets.key(secret, "previousPassword").map(|it| format!(" #{}", hash(it))).unwrap_or_default();
        Ok(format!("user {name} on #{}{previous} {rules} {PROXY_RULES}\n", hash(secrets.key(secret, key)?)))
    };
    let mut taken = vec!["default", SYSTEM_USER];
    let others = spec.users.iter().map(|User { name, password_secret, rules }| {
        let is_plain = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_.:@".contains(c));
        InvalidSpec.unless(is_plain, "a user's name may contain only letters, digits and -_.:@")?;
        InvalidSpec.unless(!taken.contains(&name.as_str()), format!("the user name {name} is reserved or repeated"))?;
        taken.push(name);
        line(name, (password_secret, "password"), &checked(name, rules)?)
    });
    let own =
        [Ok(system_line(&secrets.system_password)), line("default", secrets.default_password(spec), DEFAULT_RULES)];
    let results: Vec<_> = own.into_iter().chain(others).collect();
    let problem = results.iter().find_map(|result| result.clone().err());
    let mut lines: Vec<String> = results.into_iter().flatten().collect();
    if problem.is_some() {
        // No user is removed meanwhile, because the faulty entry may be meant to replace it.
        let mounted = String::from_utf8_lossy(secrets.mounted.get("users.acl").map_or(&[], Vec::as_slice));
        let is_replaced = |old: &str| lines.iter().any(|new| new.split(' ').nth(1) == old.split(' ').nth(1));
        let kept = mounted.lines().filter(|old| old.split(' ').nth(2) == Some("on") && !is_replaced(old));
        lines.extend(kept.map(|old| format!("{old}\n")).collect::<Vec<_>>());
    }
    let text = lines.concat();
    let marker = format!("revision-{}", &hash(&text)[..16]);
    AclFile { text: format!("{text}user {marker} off\n"), marker, problem }
}

/// The rules as one line. An error does not quote a rule that could be a password.
fn checked(name: &str, rules: &str) -> Result<String, Problem> {
    let invalid = |cause: &str| Err(InvalidSpec.with(format!("invalid rules of user {name}: {cause}")));
    let words: Vec<&str> = rules.split_whitespace().collect();
    let is_password = |word: &&str| {
        word.starts_with(['>', '<', '#', '!']) || ["nopass", "reset", "resetpass"].contains(&&*word.to_lowercase())
    };
    if words.iter().any(is_password) {
        return invalid("passwords belong in passwordSecret");
    }
    if words.is_empty() || words.concat().contains(char::is_control) {
        return invalid("they are empty or contain a control character");
    }
    let vocabulary = Vocabulary { registry: &Registry::new(Mode::Server), all_channels: false };
    let bytes: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    match Users::default().with(name.as_bytes(), &bytes, vocabulary) {
        Ok(_) => Ok(words.join(" ")),
        Err(Refused::Rule(rule, cause)) if matches!(rule[..], [b'+' | b'-', ..]) => {
            invalid(&format!("{}: {}", rule.escape_ascii(), cause.text()))
        }
        Err(Refused::Rule(_, cause)) => invalid(cause.text()),
        Err(_) => invalid("unmatched parenthesis"),
    }
}
