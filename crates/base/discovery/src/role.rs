//! The reply to `ROLE`.

use resp::Value;

use crate::{Address, Error};

/// What a server is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    Primary,
    Replica {
        primary: Address,
        is_connected: bool,
    },
    /// With the names of the primaries that it monitors.
    Sentinel(Vec<String>),
}

impl Role {
    pub fn parse(reply: &Value) -> Result<Role, Error> {
        let role = || {
            let (name, rest) = reply.as_array()?.split_first()?;
            Some(match (name.as_str()?, rest) {
                ("master", _) => Role::Primary,
                ("slave", [host, port, state, ..]) => Role::Replica {
                    primary: Address::of_values(host, port)?,
                    is_connected: state.as_str() == Some("connected"),
                },
                ("sentinel", [names, ..]) => {
                    Role::Sentinel(names.as_array()?.iter().filter_map(Value::as_str).map(str::to_owned).collect())
                }
                _ => return None,
            })
        };
        role().ok_or_else(|| Error::of("ROLE", reply))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;

    #[test]
    fn each_role_is_parsed() {
        assert_eq!(Role::parse(&words("master 0")), Ok(Role::Primary));
        let replica = Role::Replica { primary: Address::tcp("h", 7), is_connected: false };
        assert_eq!(Role::parse(&words("slave h 7 connecting -1")), Ok(replica));
        let sentinel = Value::Array(vec![Value::Bulk("sentinel".into()), words("a b")]);
        assert_eq!(Role::parse(&sentinel), Ok(Role::Sentinel(vec!["a".into(), "b".into()])));
        assert_eq!(Role::parse(&words("slave h")), Err(Error::Malformed("ROLE")));
        assert_eq!(Role::parse(&Value::Error("NOAUTH x".into())), Err(Error::Server("NOAUTH x".into())));
    }
}
