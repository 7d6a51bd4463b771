//! `config_arguments`: the directives for which a restart would ignore the configuration file.

use std::collections::BTreeSet;

use node::feature::{Event, Feature};
use node::handle::Handle;

/// The directives that the command line or standard input has set. The program attaches this.
pub struct Arguments(pub(super) String);

impl Arguments {
    /// From configuration texts. An `include` is listed too, since it may set anything.
    pub fn of<'a>(texts: impl IntoIterator<Item = &'a [u8]>) -> Arguments {
        let name = |line: &[u8]| {
            let first = resp::inline::split_owned(line).ok()?.into_iter().next()?;
            let include = first.eq_ignore_ascii_case(b"include").then_some("include");
            config::directives::find(&first).map(|directive| directive.name).or(include)
        };
        let lines = texts.into_iter().flat_map(|text| text.split(|byte| *byte == b'\n'));
        Arguments(Vec::from_iter(BTreeSet::from_iter(lines.filter_map(name))).join(","))
    }

    /// Whether they have set nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Feature for Arguments {
    fn on_event(&self, _: &Handle<'_>, _: Event<'_>) {}
}
