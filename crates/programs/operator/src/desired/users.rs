//! The servers' ACL file. It contains only hashes of passwords.

use acl::{Refused, Users, Vocabulary};
use command::registry::{Mode, Registry};

use super::secrets::{Secrets, hash};
use crate::names::SYSTEM_USER;
use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::User;

/// Without `@admin`, an application cannot change the users, roles or directives that the operator manages.
const DEFAULT_RULES: &str = "~* &* +@all -@admin +client|list +client|unblock +slowlog +latency +lastsave";
/// What the proxy sends on behalf of each client.
const PROXY_RULES: &str = "+role +cluster|myid +asking +readonly +client|id";

pub struct AclFile {
    pub text: String,
    /// A disabled user named after the hash of the file. A server that has it has loaded this version.
    pub marker: String,
}

pub fn system_line(password: &str) -> String {
    format!("user {SYSTEM_USER} on #{} ~* &* +@all\n", hash(password))
}

pub fn acl_file(users: &[User], secrets: &Secrets) -> Result<AclFile, Problem> {
    let line = |name: &str, secret: &str, rules: &str| -> Result<String, Problem> {
        let previous = secrets.key(secret, "previousPassword").map(|it| format!(" #{}", hash(it))).unwrap_or_default();
        Ok(format!("user {name} on #{}{previous} {rules} {PROXY_RULES}\n", hash(secrets.key(secret, "password")?)))
    };
    let mut text = system_line(&secrets.system_password) + &line("default", &secrets.connection, DEFAULT_RULES)?;
    let mut taken = vec!["default", SYSTEM_USER];
    for User { name, password_secret, rules } in users {
        let is_plain = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_.:@".contains(c));
        InvalidSpec.unless(is_plain, "a user's name may contain only letters, digits and -_.:@")?;
        InvalidSpec.unless(!taken.contains(&name.as_str()), format!("the user name {name} is reserved or repeated"))?;
        taken.push(name);
        text += &line(name, password_secret, &checked(name, rules)?)?;
    }
    let marker = format!("revision-{}", &hash(&text)[..16]);
    Ok(AclFile { text: format!("{text}user {marker} off\n"), marker })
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
