//! The value of `group`: a name and the addresses of the members.

use super::peers::{is_name, parse_address, show_address};
use super::{Endpoint, Given, Kind, RewriteLine};
use crate::reason::Reason;

/// By default, a member's group port is this far above its own port.
pub const GROUP_PORT_OFFSET: u16 = 10_000;
/// A member's Sentinel port is this far above its own port.
pub const SENTINEL_PORT_OFFSET: u16 = 20_000;

const MEMBERS: std::ops::RangeInclusive<usize> = 3..=7;

/// The name and the members of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupList {
    /// The name that Sentinel clients ask for.
    pub name: String,
    /// Three to seven distinct addresses, in the order given.
    pub members: Vec<Endpoint>,
}

pub(crate) struct List;

pub(crate) const fn group_list() -> List {
    List
}

impl Kind for List {
    type Value = Option<GroupList>;
    const TAKES_WORDS: bool = true;

    fn parse(&self, words: &[Vec<u8>], _: Given<'_, Self::Value>) -> Result<Self::Value, Reason> {
        let mut words = words.iter().flat_map(|word| word.split(|byte| *byte == b' ')).filter(|word| !word.is_empty());
        let Some(name) = words.next() else { return Ok(None) };
        if !is_name(name) {
            return Err(Reason::fixed("group begins with a name of up to 64 letters, digits, '-', '_' and '.'"));
        }
        let mut members: Vec<Endpoint> = Vec::new();
        for word in words.take(MEMBERS.end() + 1) {
            let shown = String::from_utf8_lossy(word);
            let refuse = |why| Reason::new(format!("the group member '{}' {why}", shown.escape_debug()));
            let member = parse_address(&shown).ok_or_else(|| refuse("is not of the form host:port"))?;
            if member.port.checked_add(SENTINEL_PORT_OFFSET).is_none() {
                return Err(refuse("has no Sentinel port: its port plus 20000 is above 65535"));
            }
            if members.iter().any(|other| other.port == member.port && other.host.eq_ignore_ascii_case(&member.host)) {
                return Err(refuse("is listed twice"));
            }
            members.push(member);
        }
        if !MEMBERS.contains(&members.len()) {
            return Err(Reason::fixed("a group has three to seven members"));
        }
        Ok(Some(GroupList { name: String::from_utf8_lossy(name).into_owned(), members }))
    }

    fn show(&self, list: &Self::Value) -> Vec<u8> {
        let Some(GroupList { name, members }) = list else { return Vec::new() };
        members.iter().fold(name.clone(), |text, member| text + " " + &show_address(member)).into_bytes()
    }

    fn lines(&self, name: &str, list: &Self::Value, _: &Self::Value) -> Vec<RewriteLine> {
        list.iter().map(|_| RewriteLine::new(name, &self.show(list), true)).collect()
    }
}
