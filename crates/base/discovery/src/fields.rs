//! Replies that consist of named values, such as `INFO` and `CONFIG GET`.

use std::collections::BTreeMap;

use resp::Value;

use crate::Address;

/// Values by name. A missing field is distinct from an empty one and from zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fields(BTreeMap<String, String>);

impl Fields {
    /// Parses the reply to `INFO` or `CLUSTER INFO`. An error reply has no fields.
    pub fn of_info(reply: &Value) -> Fields {
        Fields::of_lines(&String::from_utf8_lossy(reply.as_bytes().unwrap_or_default()))
    }

    /// Parses lines of `name:value`.
    pub fn of_lines(text: &str) -> Fields {
        let pairs = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(':'));
        Fields(pairs.map(|(name, value)| (name.to_owned(), value.trim_end().to_owned())).collect())
    }

    /// Parses `name=value` pairs, as in a line of `CLIENT LIST` or a value of `INFO`.
    pub fn of_words(text: &str, separator: char) -> Fields {
        let pairs = text.split(separator).filter_map(|word| word.split_once('='));
        Fields(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Parses a map or a flat array of names and values, as from `CONFIG GET`.
    pub fn of_reply(reply: &Value) -> Fields {
        let text = |value: &Value| {
            let text = value.as_bytes().map(|text| String::from_utf8_lossy(text).into_owned());
            text.or_else(|| value.as_int().map(|number| number.to_string())).unwrap_or_default()
        };
        Fields(reply.pairs().map(|(name, value)| (text(name), text(value))).collect())
    }

    pub fn set(&mut self, name: &str, value: impl ToString) {
        self.0.insert(name.to_owned(), value.to_string());
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The value, or an empty string if it is missing.
    pub fn text(&self, name: &str) -> &str {
        self.get(name).unwrap_or_default()
    }

    pub fn is(&self, name: &str, value: &str) -> bool {
        self.get(name) == Some(value)
    }

    pub fn int(&self, name: &str) -> Option<i64> {
        self.get(name)?.trim_end_matches('%').parse().ok()
    }

    pub fn float(&self, name: &str) -> Option<f64> {
        self.get(name)?.trim_end_matches('%').parse().ok().filter(|number: &f64| number.is_finite())
    }

    /// The value as a count, or 0 if it is missing or negative.
    pub fn number(&self, name: &str) -> u64 {
        self.int(name).and_then(|number| u64::try_from(number).ok()).unwrap_or(0)
    }

    /// The value as a float, or 0 if it is missing.
    pub fn real(&self, name: &str) -> f64 {
        self.float(name).unwrap_or(0.0)
    }

    /// The address in two fields.
    pub fn address(&self, host: &str, port: &str) -> Option<Address> {
        Some(Address::tcp(self.get(host)?, self.int(port)?.try_into().ok()?))
    }

    /// From `INFO`: the number of keys in all databases.
    pub fn keys(&self) -> u64 {
        self.numbered("db").fold(0, |sum, (_, db)| sum.saturating_add(db.number("keys")))
    }

    /// From `INFO`: whether cluster mode is enabled.
    pub fn is_cluster(&self) -> bool {
        self.is("cluster_enabled", "1")
    }

    /// From `INFO`. Redis and Valkey have different names for the field.
    pub fn is_sentinel(&self) -> bool {
        self.is("redis_mode", "sentinel") || self.is("server_mode", "sentinel")
    }

    /// From `INFO`: whether this is `rubellite proxy`, whose other fields describe the servers behind it.
    pub fn is_proxy(&self) -> bool {
        self.get("proxy_version").is_some()
    }

    /// From a proxy's `INFO`: the servers and Sentinels behind it.
    pub fn upstreams(&self) -> impl Iterator<Item = Address> {
        self.numbered("proxy_upstream").filter_map(|(_, upstream)| upstream.address("host", "port"))
    }

    /// Of a primary in an active-active site: the other sites to which it has no link, each with the reason.
    pub fn absent_sites(&self) -> impl Iterator<Item = (&str, &str)> {
        let peers = self.iter().filter(|_| self.is("role", "master"));
        peers.filter_map(|(name, line)| Some((name.strip_prefix("site_peer_")?, line.split_once(",reason=")?.1)))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The fields with this prefix, each as the rest of its name and its parsed value: `db0:keys=1,expires=0`.
    pub fn family<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, Fields)> {
        let members = self.0.range(prefix.to_owned()..).take_while(move |(name, _)| name.starts_with(prefix));
        members
            .filter(|(_, value)| value.contains('='))
            .map(move |(name, value)| (&name[prefix.len()..], Fields::of_words(value, ',')))
    }

    /// Like [`family`](Self::family), for names that end in a number, such as `db0` and `slave1`.
    pub fn numbered<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, Fields)> {
        self.family(prefix).filter(|(rest, _)| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_not_zero() {
        let info =
            Fields::of_lines("# Server\r\nused:5\r\nperc:12.5%\r\ndb0:keys=3,expires=1\r\ndbx:a=1\r\nempty:\r\n");
        assert_eq!((info.int("used"), info.int("absent"), info.float("perc")), (Some(5), None, Some(12.5)));
        assert!(info.is("empty", "") && !info.is("absent", "") && info.text("absent").is_empty());
        let databases: Vec<_> = info.numbered("db").map(|(db, fields)| (db, fields.int("keys"))).collect();
        assert_eq!(databases, [("0", Some(3))]);
        assert_eq!((info.keys(), info.number("used"), info.number("absent"), info.real("perc")), (3, 5, 0, 12.5));
    }

    #[test]
    fn replies_of_both_protocols_are_read() {
        let bulk = |text: &str| Value::Bulk(text.as_bytes().to_vec());
        let two =
            Fields::of_reply(&Value::Array(vec![bulk("requirepass"), bulk("secret"), bulk("n"), Value::Integer(4)]));
        let three = Value::Map(vec![(bulk("requirepass"), bulk("secret")), (bulk("n"), bulk("4"))]);
        assert_eq!(two, Fields::of_reply(&three));
        assert_eq!(Fields::of_reply(&Value::Null), Fields::default());
    }
}
