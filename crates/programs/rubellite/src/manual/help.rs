//! The text of a program's `--help`, taken apart.

/// Paragraphs in their order.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Help {
    /// Behind `Usage:`, a line for each form.
    pub usage: Vec<String>,
    pub parts: Vec<Part>,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Part {
    Text(String),
    /// Lines that stay as they are.
    Verbatim(Vec<String>),
    Flag(Flag),
}

/// A flag with its spellings, the name of its argument and what it does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Flag {
    pub label: String,
    pub names: Vec<String>,
    pub argument: Option<String>,
    pub help: String,
}

impl Help {
    pub fn read(text: &str) -> Help {
        let mut help = Help::default();
        let mut is_usage = false;
        let mut is_new = true;
        for line in text.lines() {
            if line.trim().is_empty() {
                (is_usage, is_new) = (false, true);
            } else if let Some(usage) = line.strip_prefix("Usage:") {
                // What stands before it is the name and the version.
                help.parts.clear();
                help.usage.push(usage.trim().to_owned());
                is_usage = true;
            } else if is_usage {
                help.usage.push(line.trim().to_owned());
            } else {
                help.take(line, is_new);
                is_new = false;
            }
        }
        help
    }

    fn take(&mut self, line: &str, is_new: bool) {
        let is_indented = line.starts_with("  ");
        if line.starts_with("  -") {
            self.parts.push(Part::Flag(flag(line.trim())));
            return;
        }
        match self.parts.last_mut().filter(|_| !is_new) {
            // What a flag does may begin below its name, and goes on in the same column.
            Some(Part::Flag(flag)) if is_indented => {
                let gap = if flag.help.is_empty() { "" } else { " " };
                flag.help.extend([gap, line.trim()]);
            }
            Some(Part::Text(text)) if !is_indented => text.extend([" ", line.trim()]),
            Some(Part::Verbatim(lines)) if is_indented => lines.push(line.to_owned()),
            _ if is_indented => self.parts.push(Part::Verbatim(vec![line.to_owned()])),
            _ => self.parts.push(Part::Text(line.trim().to_owned())),
        }
    }

    pub fn flags(&self) -> impl Iterator<Item = &Flag> {
        self.parts.iter().filter_map(|part| if let Part::Flag(flag) = part { Some(flag) } else { None })
    }
}

/// `-a, --pass <password>   What it does.`
fn flag(line: &str) -> Flag {
    let (label, help) = line.split_once("  ").unwrap_or((line, ""));
    let names: Vec<String> = label.split([',', ' ']).filter(|word| word.starts_with('-')).map(str::to_owned).collect();
    let argument = label.find('<').map(|at| label[at..].to_owned());
    Flag { label: label.to_owned(), names, argument, help: help.trim().to_owned() }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_label_of_any_length_is_separated_from_its_help() {
        for length in 1..60 {
            let (label, mut text) = (format!("--{} <x>", "a".repeat(length)), String::new());
            arguments::wrap(&mut text, &format!("  {label}"), "Does it.");
            let help = Help::read(&text);
            let flags: Vec<_> = help.flags().map(|flag| (flag.label.as_str(), flag.help.as_str())).collect();
            assert_eq!(flags, [(label.as_str(), "Does it.")]);
        }
    }

    #[test]
    fn a_help_is_taken_apart() {
        let help = Help::read(
            "tool 1.0\n\nUsage: tool [OPTIONS]\n       tool - (read)\n\n  -a, --pass <password>     Password of\n\
             \x20                           the server.\n  --a-very-long-flag-that-fills <x>\n                            Below.\n\n\
             Examples:\n  tool x\n  tool y\n\nThe\nend.\n",
        );
        assert_eq!(help.usage, ["tool [OPTIONS]", "tool - (read)"]);
        assert_matches!(help.parts[0], Part::Flag(_));
        let flags: Vec<&Flag> = help.flags().collect();
        assert_eq!(
            (flags[0].names.join(" "), flags[0].argument.as_deref()),
            ("-a --pass".to_owned(), Some("<password>"))
        );
        assert_eq!((flags[0].help.as_str(), flags[1].help.as_str()), ("Password of the server.", "Below."));
        let verbatim = Part::Verbatim(vec!["  tool x".to_owned(), "  tool y".to_owned()]);
        assert!(help.parts.ends_with(&[
            Part::Text("Examples:".to_owned()),
            verbatim,
            Part::Text("The end.".to_owned())
        ]));
    }
}
