//! Changes made in the key browser.
//!
//! A change to a value names the type and the old content that the user saw. Both are checked under `WATCH`, so the change neither
//! overwrites another client's write nor recreates a key that has expired. TTLs of keys and hash fields are kept.
//! `WATCH` fails at a write to any field, so on a busy key a script does the same check and change.

use client::Value;
use structures::number::parse_f64;

use crate::document;
use crate::error::Error;
use crate::json;
use crate::link::Link;

/// How often a transaction is tried on a key that other clients keep writing.
const ATTEMPTS: usize = 20;

/// Its arguments are the type, the reply that the first command must get, and the commands, each after its number of words.
/// The check may have no words. A reply has the prefix `=`, and nil is empty.
const SCRIPT: &str = "local commands, at = {}, 3
while ARGV[at] do commands[#commands + 1] = {unpack(ARGV, at + 1, at + ARGV[at])}; at = at + ARGV[at] + 1 end
if redis.call('TYPE', KEYS[1]).ok ~= ARGV[1] then return 0 end
if commands[1][1] then
  local reply = redis.call(unpack(commands[1]))
  if (reply and '=' .. reply or '') ~= ARGV[2] then return 0 end
end
for at = 2, #commands do redis.call(unpack(commands[at])) end
return 1";

/// One change to a key.
pub struct Edit<'a> {
    /// `create`, `delete`, `expire` or `persist` for the key; `set`, `add` or `remove` for its content.
    pub action: &'a str,
    /// The type that the user saw.
    pub kind: &'a str,
    pub key: Vec<u8>,
    /// A field, member, index or entry ID.
    pub item: Vec<u8>,
    /// The new value, score, or TTL in seconds.
    pub value: Vec<u8>,
    /// The value that the user saw, or its digest. A removal with neither is not checked.
    pub old: Vec<u8>,
    pub digest: &'a str,
}

type Command = Vec<Vec<u8>>;

/// A command that reads the current content, and the reply that it must get; `None` is nil.
type Check<'a> = (Command, Option<&'a [u8]>);

pub fn apply(link: &mut Link, edit: &Edit<'_>) -> Result<(), Error> {
    match edit.action {
        "delete" if edit.kind.is_empty() => link.ask(&edit.command("UNLINK", &[])).map(drop),
        "persist" => link.ask(&edit.command("PERSIST", &[])).map(drop),
        "expire" => {
            // EXPIRE deletes the key if the TTL is not positive.
            let seconds = std::str::from_utf8(&edit.value).ok().and_then(|text| text.parse::<i64>().ok());
            seconds.filter(|seconds| *seconds > 0).ok_or(Error::InvalidTtl)?;
            let is_set = link.ask(&edit.command("EXPIRE", &[&edit.value]))?.as_int() == Some(1);
            is_set.ok_or(Error::KeyChanged)
        }
        _ => {
            for attempt in 1..=ATTEMPTS {
                if transact(link, edit, attempt == ATTEMPTS)? {
                    return Ok(());
                }
            }
            Err(Error::Contended)
        }
    }
}

/// Returns false if another client wrote the key in the meantime.
fn transact(link: &mut Link, edit: &Edit<'_>, as_script: bool) -> Result<bool, Error> {
    let (check, mut commands) = edit.steps()?;
    // A user without transactions can still delete a key.
    let is_watched = match link.ask(&edit.command("WATCH", &[])) {
        Err(Error::Refused(text)) if edit.action == "delete" && text.starts_with(b"NOPERM") => false,
        reply => reply.map(|_| true)?,
    };
    let (kind, mismatch) =
        if edit.action == "create" { ("none", Error::KeyExists) } else { (edit.kind, Error::KeyChanged) };
    if link.ask(&edit.command("TYPE", &[]))?.as_str() != Some(kind) {
        return Err(mismatch);
    }
    let mut seen = Vec::new();
    if let Some((read, expected)) = &check {
        let reply = link.ask(read)?;
        let json = (edit.kind == document::TYPE).then(|| document::text(&reply));
        let current = json.as_ref().map(String::as_bytes).or(reply.as_bytes());
        let is_same = match current.filter(|_| expected.is_some() && !edit.digest.is_empty()) {
            Some(bytes) => json::digest(bytes) == edit.digest,
            // Valkey's ZSCAN prints a score with more digits than its ZSCORE.
            None if edit.kind == "zset" => current.map(parse_f64) == expected.map(parse_f64),
            None => current == *expected,
        };
        if !is_same {
            return Err(if expected.is_some() { Error::ValueChanged } else { Error::ElementExists });
        }
        seen = reply.as_bytes().map_or(seen, |bytes| [b"=", bytes].concat());
    }
    if (edit.action, edit.kind) == ("set", "hash") {
        // HSET clears the field's TTL. A server without field TTLs answers with an error.
        let reply = link.call(&edit.command("HPEXPIRETIME", &[b"FIELDS", b"1", &edit.item]))?;
        if let Some(at) = reply.as_array().and_then(|times| times.first()?.as_int()).filter(|at| *at > 0) {
            commands.push(edit.command("HPEXPIREAT", &[at.to_string().as_bytes(), b"FIELDS", b"1", &edit.item]));
        }
    }
    // Deleting a busy collection needs no script, since only its type was shown in full.
    if !is_watched || as_script && edit.action == "delete" && check.is_none() {
        return commands.iter().try_for_each(|command| link.ask(command).map(drop)).map(|()| true);
    }
    if as_script {
        let mut words = vec![b"EVAL".to_vec(), SCRIPT.into(), b"1".to_vec(), edit.key.clone(), kind.into(), seen];
        for command in [check.unwrap_or_default().0].into_iter().chain(commands) {
            words.extend([command.len().to_string().into_bytes()].into_iter().chain(command));
        }
        return Ok(link.call(&words)?.as_int() == Some(1));
    }
    link.ask(&[b"MULTI".to_vec()])?;
    commands.iter().try_for_each(|command| link.ask(command).map(drop))?;
    let Value::Array(replies) = link.ask(&[b"EXEC".to_vec()])? else { return Ok(false) };
    replies.iter().find_map(Value::as_error).map_or(Ok(true), |text| Err(Error::Refused(text.to_vec())))
}

impl Edit<'_> {
    fn command(&self, verb: &str, rest: &[&[u8]]) -> Command {
        [verb.as_bytes(), &self.key].iter().chain(rest).map(|word| word.to_vec()).collect()
    }

    fn steps(&self) -> Result<(Option<Check<'_>>, Vec<Command>), Error> {
        let (item, value) = (self.item.as_slice(), self.value.as_slice());
        let unchanged = |verb| Some((self.command(verb, &[item]), Some(self.old.as_slice())));
        let absent = |verb| Some((self.command(verb, &[item]), None));
        let is_shown = !self.old.is_empty() || !self.digest.is_empty();
        let as_shown = |verb| unchanged(verb).filter(|_| is_shown);
        let whole = Some((self.command("GET", &[]), Some(&self.old[..])));
        let (check, verb, rest): (_, _, &[&[u8]]) = match (self.action, self.kind) {
            ("delete", kind) => (whole.filter(|_| is_shown && kind == "string"), "UNLINK", &[]),
            ("set", "string") => (whole, "SET", &[value, b"KEEPTTL"]),
            ("create", "string") => (None, "SET", &[value]),
            ("create", document::TYPE) => (None, "JSON.SET", &[b"$", value]),
            ("set", document::TYPE) => {
                (Some((self.command("JSON.GET", &[b"$"]), Some(&self.old[..]))), "JSON.SET", &[b"$", value])
            }
            ("set", "hash") => (unchanged("HGET"), "HSET", &[item, value]),
            ("set", "list") => (unchanged("LINDEX"), "LSET", &[item, value]),
            ("set", "zset") => (unchanged("ZSCORE"), "ZADD", &[value, item]),
            ("set", "array") => (unchanged("ARGET"), "ARSET", &[item, value]),
            ("add" | "create", "hash") => (absent("HGET"), "HSET", &[item, value]),
            ("add" | "create", "list") => (None, "RPUSH", &[value]),
            ("add" | "create", "set") => (None, "SADD", &[item]),
            ("add" | "create", "zset") => (absent("ZSCORE"), "ZADD", &[value, item]),
            ("add" | "create", "stream") => (None, "XADD", &[b"*", item, value]),
            ("remove", "hash") => (as_shown("HGET"), "HDEL", &[item]),
            ("remove", "set") => (None, "SREM", &[item]),
            ("remove", "zset") => (as_shown("ZSCORE"), "ZREM", &[item]),
            ("remove", "stream") => (None, "XDEL", &[item]),
            ("remove", "vectorset") => (None, "VREM", &[item]),
            ("remove", "array") => (as_shown("ARGET"), "ARDEL", &[item]),
            ("remove", "list") => {
                // No command removes by index, so the element is first replaced by a unique one.
                let marker = runtime::entropy::hex_id();
                let commands = vec![self.command("LSET", &[item, &marker]), self.command("LREM", &[b"1", &marker])];
                return Ok((unchanged("LINDEX"), commands));
            }
            (action, kind) => return Err(Error::UnsupportedEdit { action: action.to_owned(), kind: kind.to_owned() }),
        };
        Ok((check, vec![self.command(verb, rest)]))
    }
}
