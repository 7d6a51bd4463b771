//! What is published on the Sentinels' channel: their hellos, and the messages of a monitored server.

/// The channel on which Sentinels make themselves known.
pub const HELLO_CHANNEL: &[u8] = b"__sentinel__:hello";

/// What a server of ours says there last, when it ends in order. Others hear no hello in it.
pub const GOODBYE: &[u8] = b"goodbye";
/// What a primary publishes there while it waits for a failover before its shutdown.
pub const STOPPING: &[u8] = b"stopping";
/// What a server publishes there when it wants to be called with `DURABILITY WITNESS`.
pub const SUMMONS: &[u8] = b"durability";

/// Begins an argument of `INFO` by which a Sentinel reports that setting. Redis, Valkey and 0.9.0 take it for an unknown section.
pub const DOWN_AFTER: &str = "down-after-milliseconds=";

/// Epochs from here on are not believed: one lie would end all elections.
pub const MAX_EPOCH: u64 = 1 << 53;

/// The longest hello.
const LONGEST: usize = 4096;

/// A Sentinel's hello: these fields, separated by commas.
#[derive(Debug, PartialEq, Eq)]
pub struct Hello<'a> {
    pub host: &'a [u8],
    pub port: u16,
    pub runid: &'a [u8],
    pub current_epoch: u64,
    pub group: &'a [u8],
    pub primary_host: &'a [u8],
    pub primary_port: u16,
    pub config_epoch: u64,
}

impl<'a> Hello<'a> {
    /// The error says what is wrong with it.
    pub fn parse(payload: &'a [u8]) -> Result<Hello<'a>, &'static str> {
        if payload.len() > LONGEST || payload.iter().any(u8::is_ascii_control) {
            return Err("it is too long or has control characters");
        }
        let tokens: Vec<&[u8]> = payload.splitn(9, |byte| *byte == b',').collect();
        let [host, own_port, runid, current, group, primary_host, primary_port, config] = tokens[..] else {
            return Err("it does not have eight tokens");
        };
        if !is_runid(runid) {
            return Err("its run ID is malformed");
        }
        Ok(Hello {
            host,
            port: port(own_port).ok_or("its port is malformed")?,
            runid,
            current_epoch: epoch(current).ok_or("its epoch is malformed")?,
            group,
            primary_host,
            primary_port: port(primary_port).ok_or("its primary's port is malformed")?,
            config_epoch: epoch(config).ok_or("its configuration's epoch is malformed")?,
        })
    }
}

/// Whether this is a run ID.
pub fn is_runid(text: &[u8]) -> bool {
    text.len() == 40 && text.iter().all(u8::is_ascii_alphanumeric)
}

/// A port that can be connected to.
fn port(text: &[u8]) -> Option<u16> {
    resp::integer::parse(text).and_then(|n| u16::try_from(n).ok()).filter(|n| *n > 0)
}

/// An epoch that may be true.
pub fn epoch(text: &[u8]) -> Option<u64> {
    resp::integer::parse(text).and_then(|n| u64::try_from(n).ok()).filter(|n| *n < MAX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUNID: &str = "0123456789abcdef0123456789abcdef01234567";

    fn parsed(text: &str) -> Result<(u64, u64), &'static str> {
        Hello::parse(text.as_bytes()).map(|hello| (hello.current_epoch, hello.config_epoch))
    }

    #[test]
    fn eight_tokens_and_no_other_number() {
        assert_eq!(parsed(&format!("10.0.0.5,26379,{RUNID},7,mymaster,10.0.0.1,6379,3")), Ok((7, 3)));
        assert!(parsed(&format!("10.0.0.5,26379,{RUNID},7,mymaster,10.0.0.1,6379,3,x")).is_err());
        assert!(parsed(&format!("10.0.0.5,26379,{RUNID},7,mymaster,10.0.0.1,6379")).is_err());
        assert!(parsed("").is_err());
    }

    proptest::proptest! {
        #[test]
        fn no_hello_panics(text in proptest::collection::vec(proptest::prelude::any::<u8>(), 0..200)) {
            let _ = Hello::parse(&text);
        }
    }

    #[test]
    fn hostile_tokens_are_refused() {
        for text in [
            format!("h,0,{RUNID},7,m,h,6379,3"),
            format!("h,65536,{RUNID},7,m,h,6379,3"),
            format!("h,1,{RUNID},-1,m,h,6379,3"),
            format!("h,1,{RUNID},18446744073709551615,m,h,6379,3"),
            format!("h,1,{RUNID},9007199254740992,m,h,6379,3"),
            format!("h,1,{RUNID},7,m,h,+6379,3"),
            format!("h,1,{RUNID},7,m\n,h,6379,3"),
            "h,1,short,7,m,h,6379,3".to_string(),
            format!("h,1,{RUNID},7,{},h,6379,3", "m".repeat(5000)),
        ] {
            assert!(parsed(&text).is_err(), "{text}");
        }
    }
}
