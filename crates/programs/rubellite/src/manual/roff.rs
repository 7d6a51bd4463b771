//! Pages in the language of `man`.

use config::{Config, Effect};

use super::help::{Help, Part};

/// The page of one program.
pub fn program(name: &str, what: &str, help: &Help) -> String {
    let mut page = head(&format!("rubellite-{name}"), 1, what);
    page.push_str(".SH SYNOPSIS\n");
    for (at, usage) in help.usage.iter().enumerate() {
        page.push_str(if at > 0 { ".br\n" } else { "" });
        page.push_str(&format!("{}\n", text(usage)));
    }
    if matches!(help.parts.first(), Some(Part::Text(_) | Part::Verbatim(_))) {
        page.push_str(".SH DESCRIPTION\n");
    }
    let mut has_options = false;
    for part in &help.parts {
        match part {
            Part::Text(paragraph) => page.push_str(&format!(".PP\n{}\n", text(paragraph))),
            Part::Verbatim(lines) => {
                let lines: String = lines.iter().map(|line| format!("{}\n", text(line))).collect();
                page.push_str(&format!(".PP\n.nf\n{lines}.fi\n"));
            }
            Part::Flag(flag) => {
                if !has_options {
                    page.push_str(".SH OPTIONS\n");
                    has_options = true;
                }
                page.push_str(&format!(".TP\n.B {}\n{}\n", text(&flag.label), text(&flag.help)));
            }
        }
    }
    page.push_str(".SH SEE ALSO\n.BR rubellite (1),\n.BR rubellite.conf (5)\n");
    page
}

/// The page that leads to the others.
pub fn overview<'a>(programs: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut page = head("rubellite", 1, "an in-memory data store compatible with Redis and Valkey");
    page.push_str(".SH SYNOPSIS\nrubellite <program> [arguments]\n.SH PROGRAMS\n");
    for (name, what) in programs {
        page.push_str(&format!(".TP\n.BR rubellite-{} (1)\n{}\n", text(name), text(what)));
    }
    page.push_str(".SH DESCRIPTION\nRun each program as `rubellite NAME`. The Redis and Valkey programs also run under their usual names, ");
    page.push_str("such as `redis\\-cli`.\n.SH SEE ALSO\n.BR rubellite.conf (5)\n");
    page
}

/// All directives, each with what it does, its default and whether it can be changed while the server runs.
pub fn configuration() -> String {
    let mut page = head("rubellite.conf", 5, "server configuration directives");
    page.push_str(
        ".SH DESCRIPTION\nEach line holds a directive and its value. Existing redis.conf and valkey.conf files work \
         unchanged. The same directives work as \\-\\-name arguments of the server, and with CONFIG GET and CONFIG \
         SET.\n.SH DIRECTIVES\n",
    );
    let default = Config::default();
    for directive in config::directives::all().filter(|directive| !directive.flags.hidden) {
        let names: Vec<&str> = directive.names().collect();
        let doc: String = directive.doc.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ");
        let value = String::from_utf8_lossy_owned(directive.show(&default));
        let value = if value.is_empty() { "\"\"".to_owned() } else { value };
        page.push_str(&format!(".TP\n.B {}\n{}\n", text(&names.join(", ")), text(&doc)));
        page.push_str(&format!("Default: {}.\n", text(&value)));
        if let Effect::None(why) = directive.effect {
            page.push_str(&format!("Accepted but has no effect. {}\n", text(why)));
        } else if directive.flags.immutable {
            page.push_str("Can be set only at startup.\n");
        }
    }
    page.push_str(".SH SEE ALSO\n.BR rubellite-server (1)\n");
    page
}

fn head(name: &str, section: u8, what: &str) -> String {
    let version = env!("CARGO_PKG_VERSION");
    format!(
        ".TH {} {section} \"\" \"Rubellite {version}\"\n.SH NAME\n{} \\- {}\n",
        name.to_uppercase(),
        text(name),
        text(what)
    )
}

/// A line that is text, whatever it begins with.
fn text(line: &str) -> String {
    let line = line.replace('\\', "\\e").replace('-', "\\-");
    if line.starts_with(['.', '\'']) { format!("\\&{line}") } else { line }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_no_request() {
        assert_eq!((text(".so x"), text("a\\b -c").as_str()), ("\\&.so x".to_owned(), "a\\eb \\-c"));
        let help = Help::read("Usage: x [-a]\n\nDoes it.\n\n  -a                        All.\n");
        let page = program("x", "do it", &help);
        assert!(page.contains(".SH OPTIONS\n.TP\n.B \\-a\nAll.\n"), "{page}");
        assert!(configuration().contains(".B replicaof, slaveof\n") || configuration().contains(".B port\n"));
    }
}
