//! The text of `--help`.

use crate::flag::{Action, Flag, Table};

/// The column in which explanations begin, and where they are wrapped.
const COLUMN: usize = 28;
const WIDTH: usize = 100;

impl<D> Table<D> {
    /// A paragraph for each flag, with `words` (a name in braces, and what it stands for) in the place of their names;
    /// at the end the flags that are missing.
    pub fn help(&self, words: &[(&str, &str)]) -> String {
        describe(self.parts, words)
    }
}

pub(crate) fn describe<D>(parts: &[&[Flag<D>]], words: &[(&str, &str)]) -> String {
    let mut text = String::new();
    let (missing, flags): (Vec<_>, Vec<_>) =
        parts.iter().copied().flatten().partition(|flag| matches!(flag.action, Action::Missing(_)));
    for flag in flags {
        let argument = flag.argument.map_or_default(|argument| format!(" {argument}"));
        let help = words.iter().fold(flag.help.to_owned(), |help, (name, word)| help.replace(name, word));
        wrap(&mut text, &format!("  {}{argument}", flag.names.join(", ")), &help);
    }
    let missing: Vec<&str> = missing.iter().flat_map(|flag| flag.names.iter().copied()).collect();
    if !missing.is_empty() {
        text.push('\n');
        wrap(&mut text, "  Not in this release:", &missing.join(" "));
    }
    text
}

/// Appends `label` and beside it, or below it where it is long, its explanation. At least two spaces separate them,
/// which is how `rubellite man` and the completions find the end of a label.
pub fn wrap(text: &mut String, label: &str, explanation: &str) {
    let mut line = label.to_owned();
    if line.chars().count() + 2 > COLUMN {
        text.push_str(&line);
        text.push('\n');
        line.clear();
    }
    paragraph(text, line, COLUMN, explanation);
}

/// Appends `words`, wrapped between the column `margin` and the right edge. `line` begins the first line.
pub fn paragraph(text: &mut String, mut line: String, margin: usize, words: &str) {
    for word in words.split(' ') {
        if !line.is_empty() && line.chars().count() + 1 + word.chars().count() > WIDTH {
            text.push_str(&line);
            text.push('\n');
            line.clear();
        }
        let gap = margin.saturating_sub(line.chars().count()).max(1);
        line.extend(std::iter::repeat_n(' ', gap));
        line.push_str(word);
    }
    text.push_str(&line);
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explanations_stand_in_a_column_and_fit() {
        const FLAGS: &[Flag<()>] = &[
            Flag::new(&["-a", "--all"], None, "Ask {who}.", Action::Switch(|()| ())),
            Flag::new(&["--a-very-long-name"], Some("<value>"), "Short.", Action::Switch(|()| ())),
            Flag::new(&["--gone"], None, "", Action::Missing("it is gone")),
        ];
        let table = Table { parts: &[FLAGS], unknown: |_| String::new(), ends_with_dashes: false, claim: |(), _| 0 };
        let expect = "  -a, --all                 Ask somebody.\n\
                      \x20 --a-very-long-name <value>\n\
                      \x20                           Short.\n\n\
                      \x20 Not in this release:      --gone\n";
        assert_eq!(table.help(&[("{who}", "somebody")]), expect);
    }

    #[test]
    fn long_explanations_are_wrapped() {
        let mut text = String::new();
        wrap(&mut text, "  -x", &"word ".repeat(40));
        assert!(text.lines().count() > 2 && text.lines().all(|line| line.len() <= WIDTH), "{text}");
        assert!(text.lines().skip(1).all(|line| line.starts_with(&" ".repeat(COLUMN))), "{text}");
    }
}
