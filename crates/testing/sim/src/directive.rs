//! A directive that a scenario overrides, and its default.
//!
//! The simulator has no copy of a default. It reads them from the directive table, and from a Sentinel.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use config::Config;

use crate::process::sentinel;
use crate::random::{Random, Span};

static SERVER_DEFAULTS: LazyLock<Config> = LazyLock::new(Config::default);
static GROUP_DEFAULTS: LazyLock<BTreeMap<String, String>> = LazyLock::new(sentinel::group_defaults);

/// Whose configuration a directive belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// Every server or cluster node.
    Server,
    /// Every group of every Sentinel.
    Sentinel,
}

impl Owner {
    /// The default of a directive, or `None` if there is no such directive.
    pub fn default_of(self, name: &str) -> Option<String> {
        match self {
            Owner::Server => String::from_utf8(config::directives::find(name.as_bytes())?.show(&SERVER_DEFAULTS)).ok(),
            Owner::Sentinel => GROUP_DEFAULTS.get(name).cloned(),
        }
    }
}

/// A value that most runs have in place of the default.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Override {
    pub(crate) owner: Owner,
    pub(crate) name: String,
    /// A value, or a range of numbers.
    pub(crate) value: String,
    default: String,
}

impl Override {
    /// Reads `name value`.
    pub fn parse(owner: Owner, line: &str) -> Option<Override> {
        let (name, value) = line.split_once(char::is_whitespace)?;
        let default = owner.default_of(name)?;
        Some(Override { owner, name: name.to_owned(), value: value.trim().to_owned(), default })
    }

    /// The stated value, the default (`None`), or a number between them.
    pub fn draw(&self, random: &mut Random) -> Option<String> {
        let stated = Span::parse(&self.value).map_or_else(|| self.value.clone(), |span| span.draw(random).to_string());
        let number = |text: &str| config::parse_bytes(text.as_bytes());
        match (random.below(9), number(&stated).zip(number(&self.default))) {
            (0, Some((stated, default))) => {
                let step = random.below(stated.abs_diff(default)) >> random.below(4);
                Some(if stated < default { stated + step } else { stated - step }.to_string())
            }
            (0..3, _) => None,
            _ => Some(stated),
        }
    }
}
