//! The value of `group`: a name and the addresses of the members.

use std::fmt;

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

impl GroupList {
    /// Reads the value of the directive. `None` if it is empty or invalid.
    pub fn parse(text: &str) -> Option<GroupList> {
        List.parse(&[text.into()], Given { current: &None, again: false }).ok()?
    }

    /// Whether it lists this address.
    pub fn has(&self, address: &Endpoint) -> bool {
        self.members.iter().any(|member| member.is(address))
    }

    /// Whether both have the same name and members, in any order.
    pub fn is(&self, other: &GroupList) -> bool {
        let has_all = other.members.iter().all(|member| self.has(member));
        self.name == other.name && self.members.len() == other.members.len() && has_all
    }

    /// How many members are a majority.
    pub fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }
}

impl fmt::Display for GroupList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.members.iter().try_for_each(|member| write!(f, " {member}"))
    }
}

impl Endpoint {
    /// Reads `host:port`.
    pub fn parse(text: &str) -> Option<Endpoint> {
        parse_address(text)
    }

    /// Whether both are spelled alike, in any case.
    pub fn is(&self, other: &Endpoint) -> bool {
        self.port == other.port && self.host.eq_ignore_ascii_case(&other.host)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&show_address(self))
    }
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
            if members.iter().any(|other| other.is(&member)) {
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
        list.as_ref().map_or_default(GroupList::to_string).into_bytes()
    }

    fn lines(&self, name: &str, list: &Self::Value, _: &Self::Value) -> Vec<RewriteLine> {
        list.iter().map(|_| RewriteLine::new(name, &self.show(list), true)).collect()
    }
}
