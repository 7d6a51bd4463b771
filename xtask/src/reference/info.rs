//! The reference of INFO fields.

use service::info::absent::ABSENT;
use service::info::fields::SECTIONS;

use super::{code_list, header, row, sections};

const INTRODUCTION: &str = "\
# INFO fields

`INFO` uses the field names of Redis and Valkey, so existing exporters and dashboards work. Without arguments it omits the
sections `tls`, `commandstats`, `latencystats` and `debug`; `INFO all` omits only `debug`. Some fields appear only in the
state that they describe. The [monitoring guide](../guide/monitoring.md#what-to-alert-on) says which fields to alert on.

";

/// Delimits the table of constant fields for the test that compares INFO with Redis and Valkey.
const MARK: &str = "<!-- fields that never change -->";

pub fn page() -> String {
    let mut parts = Vec::new();
    for (section, fields) in SECTIONS {
        let rows: String = fields.iter().map(|(names, text)| row(&[&code_list(names.split(' ')), text])).collect();
        parts.push(((*section).to_owned(), header(&["Field", "Description"]) + &rows));
    }
    let rows: String = ABSENT.iter().map(|(name, _, reason)| row(&[&code_list([*name]), reason])).collect();
    let table = header(&["Field", "Reason"]) + &rows;
    let body = format!("These exist for compatibility and are always zero.\n\n{MARK}\n{table}{MARK}\n");
    parts.push(("Constant fields".to_owned(), body));
    INTRODUCTION.to_owned() + &sections(&parts)
}

#[cfg(test)]
mod tests {
    use super::{ABSENT, SECTIONS};
    use service::testing::Node;

    fn described() -> impl Iterator<Item = &'static str> {
        SECTIONS.iter().flat_map(|(_, fields)| *fields).flat_map(|(names, _)| names.split(' '))
    }

    fn is_described(field: &str) -> bool {
        let matches = |name: &str| match name.split_once('<').zip(name.split_once('>')) {
            Some(((prefix, _), (_, suffix))) => field.starts_with(prefix) && field.ends_with(suffix),
            None => name == field,
        };
        // `<n>` stands for a number only, or `slave<n>` would cover every new `slave_` field.
        let numbered = field.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned() + "<n>";
        ABSENT.iter().any(|(name, ..)| *name == field)
            || described().any(|name| if name.ends_with("<n>") { name == numbered } else { matches(name) })
    }

    #[test]
    fn every_field_is_described() {
        families::install();
        for (config, command) in [("appendonly yes", "SET a 1"), ("", "REPLICAOF 127.0.0.1 1")] {
            let mut node = Node::start(config);
            let client = node.connect();
            node.say(client, command);
            let info = service::info::everything(node.server);
            let fields: Vec<&str> = info.lines().filter_map(|line| Some(line.split_once(':')?.0)).collect();
            assert!(fields.contains(&"role"), "{info}");
            let missing: Vec<_> = fields.into_iter().filter(|field| !is_described(field)).collect();
            assert!(missing.is_empty(), "describe {missing:?} in crates/server/service/src/info/fields.rs");
        }
    }

    /// Searches the source, because many fields appear only in states that are expensive to reach.
    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn every_described_field_exists() {
        let layers = ["core", "features", "server"].map(|layer| crate::root().join("crates").join(layer));
        let files = layers.iter().flat_map(|layer| crate::tidy::files_under(layer, "rs"));
        let source: String = files
            .filter(|path| !path.ends_with("info/fields.rs") && !path.iter().any(|part| part == "tests"))
            .map(|path| std::fs::read_to_string(path).expect("a source file"))
            .collect();
        let stale: Vec<_> = described().filter(|name| !name.contains('<') && !source.contains(name)).collect();
        assert!(stale.is_empty(), "remove {stale:?} from crates/server/service/src/info/fields.rs");
    }
}
