//! What people see: a spinner for each node in a terminal, plain lines elsewhere, and a table.

use std::io::{self, IsTerminal, Write};
use std::path::Path;

use discovery::Kind;
use indicatif::{MultiProgress, ProgressBar};
use operate::screen::{TURN, spinner};

use crate::Error;
use crate::node::{Files, Node};
use crate::probe::{self, Answers};

/// What each node is about.
pub struct Progress {
    names: Vec<String>,
    /// In a terminal.
    bars: Option<Vec<ProgressBar>>,
}

impl Progress {
    pub fn new(nodes: &[Node]) -> Self {
        let width = nodes.iter().map(|node| node.name.len()).max().unwrap_or(0);
        let names: Vec<String> = nodes.iter().map(|node| format!("{:<width$}", node.name)).collect();
        let bars = io::stderr().is_terminal().then(|| {
            let all = MultiProgress::new();
            let bar = |name: &String| {
                let bar = all.add(ProgressBar::new_spinner().with_style(spinner('✔')).with_message(name.clone()));
                bar.enable_steady_tick(TURN);
                bar
            };
            names.iter().map(bar).collect()
        });
        Progress { names, bars }
    }

    /// A node has come to another state.
    pub fn tell(&mut self, at: usize, state: &str) {
        let line = format!("{} {state}", self.names[at]);
        match &self.bars {
            Some(bars) => bars[at].set_message(line),
            None => {
                // Nobody may be there to read it; the work goes on.
                let _ = writeln!(io::stdout(), "{line}");
            }
        }
    }

    /// The spinners stand still; those of nodes that are not where they should be say so.
    pub fn end(&self, is_well: impl Fn(usize) -> bool) {
        for (at, bar) in self.bars.iter().flatten().enumerate() {
            if !is_well(at) {
                bar.set_style(spinner('✘'));
            }
            bar.finish();
        }
    }
}

/// A line for each node that `up` has started.
pub fn table(nodes: &[Node], files: &[Files], answers: &Answers) -> String {
    let mut rows = vec![["NODE", "ROLE", "ADDRESS", "PROCESS", "DIRECTORY", "STATE"].map(str::to_owned)];
    for ((node, files), info) in nodes.iter().zip(files).zip(answers.iter().flatten()) {
        let (role, address) = (info.kind().map_or("", Kind::name), format!("127.0.0.1:{}", node.port));
        let process = probe::process_id(info).map_or("-".to_owned(), |id| id.to_string());
        rows.push([&node.name, role, &address, &process, &files.folder.to_string_lossy(), "ready"].map(str::to_owned));
    }
    operate::screen::table(&rows)
}

/// A path as a shell takes it.
pub fn shell_word(path: &Path) -> String {
    inspect::text::shell_word(&path.to_string_lossy())
}

/// Writes to standard output; nobody reading any more is a reason to stop.
pub fn print(text: &str) -> Result<(), Error> {
    let mut stdout = io::stdout().lock();
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    written.map_err(Error::system("standard output"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_can_be_pasted_into_a_shell() {
        assert_eq!(shell_word(Path::new("/tmp/a-b")), "/tmp/a-b");
        assert_eq!(shell_word(Path::new("/tmp/a b'c")), r#""/tmp/a b'c""#);
    }
}
