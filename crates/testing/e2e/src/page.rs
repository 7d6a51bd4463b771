//! The fenced blocks of a page of the manual, and the comparison of the output that it shows with the real one.
//!
//! "The manual" in CONTRIBUTING.md describes the conventions.

/// Stands for any text within a line and, alone on a line, for any number of lines.
const OMISSION: &str = "...";

/// A fenced block of a page.
#[derive(Debug)]
pub struct Block {
    /// The line of its opening fence, counted from 1.
    pub line: usize,
    /// The last heading before it.
    pub heading: String,
    /// Whether its language is `sh`.
    pub is_command: bool,
    /// Whether it is marked `<!-- not run here: REASON -->`.
    pub is_excluded: bool,
    /// The lines between the fences.
    pub text: String,
    /// The `text` block that follows a command with no prose in between, or nothing.
    pub output: String,
    numbers_vary: bool,
}

/// The blocks of a page, each command together with its output.
pub fn blocks(page: &str) -> Vec<Block> {
    let (mut blocks, mut lines) = (Vec::<Block>::new(), page.lines().zip(1..));
    let (mut heading, mut previous, mut follows_command) = ("", "", false);
    while let Some((line, number)) = lines.next() {
        if let Some(language) = line.strip_prefix("```") {
            let text: String =
                lines.by_ref().take_while(|(line, _)| *line != "```").flat_map(|(line, _)| [line, "\n"]).collect();
            match blocks.last_mut() {
                Some(command) if follows_command && language == "text" => {
                    command.output = text;
                    command.numbers_vary = previous == "<!-- numbers vary -->";
                }
                _ => blocks.push(Block {
                    line: number,
                    heading: heading.to_owned(),
                    is_command: language == "sh",
                    is_excluded: previous.starts_with("<!-- not run here: "),
                    text,
                    output: String::new(),
                    numbers_vary: false,
                }),
            }
        } else if line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']);
        }
        follows_command = line == "```sh" || (follows_command && (line.is_empty() || line.starts_with("<!--")));
        previous = line;
    }
    blocks
}

impl Block {
    /// Whether the output on the page, if there is one, accounts for everything that was printed.
    pub fn agrees_with(&self, printed: &str) -> bool {
        let shapes = |text: &str| -> Vec<String> {
            text.lines().filter(|line| !line.trim().is_empty()).map(|line| shape(line, self.numbers_vary)).collect()
        };
        self.output.is_empty() || lines_match(&shapes(&self.output), &shapes(printed))
    }

    /// For a page that shows only excerpts: the first line that was not printed in its order. Digits may differ.
    pub fn first_unprinted(&self, printed: &str) -> Option<&str> {
        let mut lines = printed.lines();
        self.output
            .lines()
            .filter(|shown| !["", OMISSION].contains(&shown.trim()))
            .find(|shown| !lines.any(|line| line_matches(&shape(shown, true), &shape(line, true))))
    }
}

/// A line without its spacing and, if numbers vary, with a 0 for each run of digits.
fn shape(line: &str, numbers_vary: bool) -> String {
    let mut shape: Vec<char> = line.chars().filter(|c| !c.is_whitespace()).collect();
    if numbers_vary {
        shape.iter_mut().filter(|c| c.is_ascii_digit()).for_each(|c| *c = '0');
        shape.dedup_by(|a, b| (*a, *b) == ('0', '0'));
    }
    shape.into_iter().collect()
}

fn lines_match(shown: &[String], printed: &[String]) -> bool {
    match shown {
        [] => printed.is_empty(),
        [first, rest @ ..] if first == OMISSION => (0..=printed.len()).any(|at| lines_match(rest, &printed[at..])),
        [first, rest @ ..] => {
            printed.first().is_some_and(|line| line_matches(first, line)) && lines_match(rest, &printed[1..])
        }
    }
}

fn line_matches(shown: &str, printed: &str) -> bool {
    let Some((start, rest)) = shown.split_once(OMISSION) else { return shown == printed };
    let Some(printed) = printed.strip_prefix(start) else { return false };
    (0..=printed.len()).filter_map(|at| printed.get(at..)).any(|end| line_matches(rest, end))
}
