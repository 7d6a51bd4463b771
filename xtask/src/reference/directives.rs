//! The directive reference.

use std::collections::{BTreeMap, BTreeSet};

use config::{Config, Directive, Effect};

use super::{code_list, header, row, sections};

const INTRODUCTION: &str = "\
# Configuration directives

Each directive can be set in the configuration file, as a `--name value` flag, and with `CONFIG SET` unless it is marked
*startup only*. `CONFIG GET` returns a *hidden* one only by its name, not for a pattern.
Defaults are shown as `CONFIG GET` returns them, with sizes in bytes. The
[configuration guide](../guide/configuration.md) covers the file syntax and the file-only directives (`include`, `user`,
`rename-command`); the [Sentinel reference](sentinel.md#directives) covers `sentinel.conf`.

| Scope | Between the nodes of a deployment |
|---|---|
| shared | It should be equal, and `rubellite doctor` reports a difference. \
In a group, or with `shared-config yes`, one `CONFIG SET` changes it on all |
| local | It should be equal too, but is always set on each node |
| host | It may differ |

";

const IGNORED: &str = "\
These are accepted, validated and shown by `CONFIG GET`, so that existing configuration files load. At startup the log
names those that are set to a value other than the default.

";

pub fn page() -> String {
    let mut parts: Vec<(String, String)> = Vec::new();
    let mut ignored: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for directive in config::directives::all() {
        if let Effect::None(reason) = directive.effect {
            ignored.entry(reason).or_default().extend(directive.names());
            continue;
        }
        let title = title(directive);
        if parts.last().is_none_or(|(last, _)| *last != title) {
            parts.push((title, header(&["Directive", "Default", "Scope", "Description"])));
        }
        parts.last_mut().expect("just pushed").1 += &line(directive);
    }
    let mut rows: Vec<String> = ignored.into_iter().map(|(reason, names)| row(&[&code_list(names), reason])).collect();
    rows.sort();
    let table = header(&["Directives", "Reason"]) + &rows.concat();
    parts.push(("Directives without effect".to_owned(), IGNORED.to_owned() + &table));
    INTRODUCTION.to_owned() + &sections(&parts)
}

/// The heading for the section of the configuration that holds a directive.
fn title(directive: &Directive) -> String {
    match directive.section() {
        "tls" => "TLS".to_owned(),
        "aof" => "Append-only file".to_owned(),
        "snapshot" => "RDB snapshots".to_owned(),
        "lazyfree" => "Lazy freeing".to_owned(),
        "commandlog" => "Slow log and command logs".to_owned(),
        "events" => "Keyspace notifications".to_owned(),
        other => other[..1].to_uppercase() + &other[1..],
    }
}

fn line(directive: &Directive) -> String {
    let default = String::from_utf8_lossy_owned(directive.show(&Config::default()));
    let default = if default.is_empty() { "none".to_owned() } else { format!("`{default}`") };
    let mut text = directive.doc.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ");
    if let Some(values) = choices(directive) {
        text += &format!(" Values: {}.", code_list(values.split(", ")));
    }
    let flags = directive.flags;
    for (applies, note) in [
        (flags.immutable, " *Startup only.*"),
        (flags.protected, " *`CONFIG SET` needs `enable-protected-configs`.*"),
        (flags.hidden, " *Hidden.*"),
    ] {
        if applies {
            text += note;
        }
    }
    // `requirepass` has no flag, because it is shared as a part of the default user.
    let is_shared = flags.shared || directive.names().any(|name| name == "requirepass");
    let scope = match (is_shared, flags.per_host) {
        (true, _) => "shared",
        (_, true) => "host",
        _ => "local",
    };
    row(&[&code_list(directive.names()), &default, scope, &text])
}

/// The values of an enumerated directive, as its error for an invalid value lists them.
fn choices(directive: &Directive) -> Option<String> {
    let error = directive.set(&mut Config::default(), &[b"?".to_vec()]).err()?.to_string();
    error.split_once("one of the following: ").map(|(_, values)| values.to_owned())
}
