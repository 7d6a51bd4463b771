//! How often the source has run the commands that tracking does not report, from `INFO commandstats`.

use command::registry::Registry;
use command::row::Flags;
use discovery::Fields;

/// The stream commands that every server reports. Any other one that writes may change only a consumer group.
const REPORTED: [&str; 3] = ["xadd", "xtrim", "xdel"];

/// Sums over all primaries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    pub swaps: u64,
    pub of_streams: u64,
    /// All write commands, reported or not.
    pub writes: u64,
}

impl Calls {
    /// `None` if a primary has no statistics.
    pub fn of(primaries: &[Fields], registry: &Registry) -> Option<Calls> {
        let mut calls = Calls::default();
        for info in primaries {
            info.family("cmdstat_").next()?;
            for (name, line) in info.family("cmdstat_") {
                let row = registry.by_fullname(name.as_bytes()).map(|id| (id, registry.row(id)));
                // Before Redis 7, subcommands are counted under their container.
                let writes = |(id, _)| registry.subcommands(id).any(|(_, row)| row.has(Flags::WRITE));
                let is_write = row.is_some_and(|it| it.1.has(Flags::WRITE) || writes(it));
                let is_unreported = name.starts_with('x') && !REPORTED.contains(&name) && (is_write || row.is_none());
                let add =
                    |sum: &mut u64, counts: bool| *sum = sum.wrapping_add(line.number("calls") * u64::from(counts));
                add(&mut calls.swaps, name == "swapdb");
                add(&mut calls.of_streams, is_unreported);
                add(&mut calls.writes, is_write || is_unreported);
            }
        }
        Some(calls)
    }
}

#[cfg(test)]
mod tests {
    use command::registry::Mode;

    use super::*;

    #[test]
    fn changes_of_consumer_groups_count_also_under_unknown_names() {
        let calls = |names: &str| {
            let lines = String::from_iter(names.split(' ').map(|name| format!("cmdstat_{name}:calls=1,usec=9\n")));
            Calls::of(&[Fields::of_lines(&lines)], &Registry::new(Mode::Server)).unwrap()
        };
        assert_eq!(calls("get info xrange xinfo|stream xpending"), Calls::default());
        assert_eq!(calls("set xadd swapdb"), Calls { swaps: 1, of_streams: 0, writes: 3 });
        assert_eq!(calls("xack xreadgroup xgroup xgroup|create xfuture").of_streams, 5);
        assert_eq!(Calls::of(&[Fields::default()], &Registry::new(Mode::Server)), None);
    }
}
