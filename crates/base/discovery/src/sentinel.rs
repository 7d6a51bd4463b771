//! Replies and events of Sentinels.

use resp::Value;

use crate::{Address, Error, Fields};

/// The channel of a monitored server on which its Sentinels announce themselves.
pub const HELLO_CHANNEL: &str = "__sentinel__:hello";

/// A primary, replica or Sentinel, as a Sentinel describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub address: Address,
    pub fields: Fields,
}

impl Instance {
    /// Parses the reply to `SENTINEL MASTER`.
    pub fn parse(reply: &Value) -> Option<Instance> {
        let fields = Fields::of_reply(reply);
        Some(Instance { address: fields.address("ip", "port")?, fields })
    }

    pub fn has_flag(&self, flag: &str) -> bool {
        self.fields.text("flags").split(',').any(|known| known == flag)
    }

    /// Whether this is a replica that the Sentinel reaches and that is connected to its primary.
    pub fn is_healthy_replica(&self) -> bool {
        self.fields.is("flags", "slave") && self.fields.is("master-link-status", "ok")
    }
}

/// Parses the reply to `SENTINEL MASTERS`, `REPLICAS` or `SENTINELS`. An error reply lists no instance.
pub fn instances(reply: &Value) -> impl Iterator<Item = Instance> {
    reply.as_array().unwrap_or_default().iter().filter_map(Instance::parse)
}

/// Parses the reply to `SENTINEL GET-MASTER-ADDR-BY-NAME`. `None` means that the name is unknown.
pub fn primary_address(reply: &Value) -> Result<Option<Address>, Error> {
    let address = match reply.as_array() {
        Some([host, port]) => Address::of_values(host, port),
        None if reply.is_null() => return Ok(None),
        _ => None,
    };
    address.map(Some).ok_or_else(|| Error::of("SENTINEL GET-MASTER-ADDR-BY-NAME", reply))
}

/// The event that a Sentinel publishes when a group has a new primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwitchMaster {
    pub name: String,
    pub old: Address,
    pub new: Address,
}

impl SwitchMaster {
    pub const CHANNEL: &str = "+switch-master";

    /// Parses a Pub/Sub message. Other messages and replies yield `None`.
    pub fn parse(message: &Value) -> Option<SwitchMaster> {
        let words: Vec<&str> = payload(message, Self::CHANNEL)?.split(' ').collect();
        let [name, old_host, old_port, host, port] = words[..] else { return None };
        let (old, new) = (Address::tcp(old_host, old_port.parse().ok()?), Address::tcp(host, port.parse().ok()?));
        Some(SwitchMaster { name: name.to_owned(), old, new })
    }
}

/// The Sentinel that sent a message on [`HELLO_CHANNEL`]: `ip,port,run id,...`.
pub fn hello_sender(message: &Value) -> Option<Address> {
    let mut words = payload(message, HELLO_CHANNEL)?.split(',');
    Some(Address::tcp(words.next()?, words.next()?.parse().ok()?))
}

fn payload<'a>(message: &'a Value, channel: &str) -> Option<&'a str> {
    let [kind, on, text] = message.as_array()? else { return None };
    text.as_str().filter(|_| kind.as_str() == Some("message") && on.as_str() == Some(channel))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::words;

    #[test]
    fn events_are_parsed_on_their_own_channel_only() {
        let switch = SwitchMaster::parse(&words("message +switch-master m|a|1|b|2")).unwrap();
        assert_eq!(switch, SwitchMaster { name: "m".into(), old: Address::tcp("a", 1), new: Address::tcp("b", 2) });
        for text in ["subscribe +switch-master 1", "message +sdown m|a|1|b|2", "message +switch-master m|a|1|b"] {
            assert_eq!(SwitchMaster::parse(&words(text)), None, "{text}");
        }
        assert_eq!(hello_sender(&words("message __sentinel__:hello h,26379,id,0")), Some(Address::tcp("h", 26379)));
        assert_eq!(hello_sender(&words("message __sentinel__:hello nonsense")), None);
    }

    #[test]
    fn replies_name_instances() {
        assert_eq!(primary_address(&words("h 7")), Ok(Some(Address::tcp("h", 7))));
        assert_eq!(primary_address(&Value::NullArray), Ok(None));
        assert!(primary_address(&words("h 70000")).is_err());
        let reply = ["ip a port 1 flags slave master-link-status ok", "ip b port 2 flags s_down,slave", "ip c"];
        let found: Vec<Instance> = instances(&Value::Array(reply.map(words).into())).collect();
        let states: Vec<_> = found.iter().map(|one| one.is_healthy_replica()).collect();
        assert_eq!((states, &found[1].address), (vec![true, false], &Address::tcp("b", 2)));
    }
}
