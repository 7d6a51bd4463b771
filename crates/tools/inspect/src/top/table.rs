//! Lines and tables that fit their place, whatever stands in them.

use unicode_width::UnicodeWidthChar;

/// How a piece of a line looks. There are no colours behind text, so that light and dark terminals both can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    Plain,
    Bold,
    /// Something is wrong here.
    Alarm,
    /// A bar across the screen.
    Bar,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line(pub Vec<(Style, String)>);

impl Line {
    pub fn new(style: Style, text: impl Into<String>) -> Line {
        Line(vec![(style, text.into())])
    }

    /// At most `most` of the lines, and an empty one if there are any.
    pub fn block(mut lines: Vec<Line>, most: usize) -> Vec<Line> {
        if lines.len() > most {
            let hidden = lines.split_off(most.saturating_sub(1)).len();
            lines.push(Line::new(Style::Plain, format!(" and {hidden} more")));
        }
        if !lines.is_empty() {
            lines.push(Line::default());
        }
        lines
    }

    pub fn text(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect()
    }

    /// What fits into that many columns.
    pub fn clipped(&self, columns: usize) -> Line {
        let mut left = columns;
        let mut pieces = Vec::new();
        for (style, text) in &self.0 {
            let piece = fitting(text, left);
            left -= width(&piece);
            let is_whole = piece.len() == text.len();
            pieces.push((*style, piece));
            if !is_whole {
                break;
            }
        }
        Line(pieces)
    }
}

pub fn width(text: &str) -> usize {
    text.chars().map(|c| c.width().unwrap_or(0)).sum()
}

fn fitting(text: &str, columns: usize) -> String {
    let mut left = columns;
    text.chars()
        .take_while(|c| {
            let width = c.width().unwrap_or(0);
            let fits = width <= left;
            left = left.saturating_sub(width);
            fits
        })
        .collect()
}

/// A column: its title and how wide it is. The last one takes what is left.
pub struct Column(pub &'static str, pub usize);

/// A row: its cells, and by what it is sorted when its column is chosen. Cells with a number stand at the right.
pub struct Row {
    pub style: Style,
    pub cells: Vec<Cell>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Cell {
    Text(String),
    /// A number, and how it is written; unknown ones come last.
    Number(Option<f64>, String),
}

impl Cell {
    pub fn number(value: Option<f64>, write: impl Fn(f64) -> String) -> Cell {
        Cell::Number(value, value.map_or("-".to_owned(), write))
    }
}

pub struct Table {
    pub columns: &'static [Column],
    /// The column that is sorted by, if none is chosen; `None` leaves rows as they come.
    pub first: Option<usize>,
    pub rows: Vec<Row>,
}

impl Table {
    /// Sorts by the column that is `steps` behind the first one in the circle of those with numbers, largest numbers on top. The
    /// result is that column.
    pub fn sort(&mut self, steps: usize, reversed: bool) -> Option<usize> {
        let is_number = |at: &usize| self.rows.iter().any(|row| matches!(row.cells.get(*at), Some(Cell::Number(..))));
        let mut circle: Vec<Option<usize>> = (0..self.columns.len()).filter(is_number).map(Some).collect();
        match self.first {
            None => circle.insert(0, None),
            first => {
                let at = circle.iter().position(|column| *column == first).unwrap_or(0);
                circle.rotate_left(at);
            }
        }
        let column = *circle.get(steps % circle.len().max(1))?;
        if let Some(at) = column {
            let key = |row: &Row| match row.cells.get(at) {
                Some(Cell::Number(Some(number), _)) => *number,
                _ => f64::NEG_INFINITY,
            };
            self.rows.sort_by(|one, other| key(other).total_cmp(&key(one)));
        }
        if reversed {
            self.rows.reverse();
        }
        column
    }

    /// The title and as many rows as fit.
    pub fn draw(&self, sorted: Option<usize>, skipped: usize, columns: usize, lines: usize) -> Vec<Line> {
        if lines < 2 {
            return Vec::new();
        }
        let numbers = Vec::from_fn(self.columns.len(), |at| {
            self.rows.iter().any(|row| matches!(row.cells.get(at), Some(Cell::Number(..))))
        });
        let mut title = String::new();
        for (at, Column(name, wide)) in self.columns.iter().enumerate() {
            let name = if sorted == Some(at) { format!("▾{name}") } else { (*name).to_owned() };
            put(&mut title, &name, *wide, numbers[at], at + 1 == self.columns.len());
        }
        let mut drawn = vec![Line::new(Style::Bold, title)];
        let skipped = skipped.min(self.rows.len().saturating_sub(lines - 1));
        for row in self.rows.iter().skip(skipped).take(lines - 1) {
            let mut text = String::new();
            for (at, cell) in row.cells.iter().enumerate() {
                let (cell, is_number) = match cell {
                    Cell::Text(text) => (text, false),
                    Cell::Number(_, text) => (text, true),
                };
                put(&mut text, cell, self.columns[at].1, is_number, at + 1 == row.cells.len());
            }
            drawn.push(Line::new(row.style, text));
        }
        drawn.iter().map(|line| line.clipped(columns)).collect()
    }
}

/// Appends a cell with its blanks. The last one needs none behind it, and may be longer.
fn put(line: &mut String, cell: &str, wide: usize, at_right: bool, is_last: bool) {
    if !line.is_empty() {
        line.push(' ');
    }
    let cell = if is_last && !at_right { cell.to_owned() } else { fitting(cell, wide) };
    let blanks = " ".repeat(wide.saturating_sub(width(&cell)));
    match at_right {
        true => line.extend([blanks, cell]),
        false => line.extend([cell, blanks]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let row = |name: &str, one: Option<f64>, other: f64| Row {
            style: Style::Plain,
            cells: vec![
                Cell::Text(name.to_owned()),
                Cell::number(one, |n| n.to_string()),
                Cell::number(Some(other), |n| n.to_string()),
            ],
        };
        let rows = vec![row("a", Some(1.0), 5.0), row("世界世界世界", None, 7.0), row("c", Some(3.0), 6.0)];
        Table { columns: &[Column("NAME", 6), Column("ONE", 4), Column("TWO", 4)], first: Some(1), rows }
    }

    fn names(table: &Table) -> Vec<String> {
        table.draw(None, 0, 80, 10)[1..].iter().map(|line| line.text().chars().take(1).collect()).collect()
    }

    #[test]
    fn rows_are_sorted_by_one_column_after_the_other() {
        let mut table = table();
        assert_eq!((table.sort(0, false), names(&table).concat()), (Some(1), "ca世".to_owned()));
        assert_eq!((table.sort(1, false), names(&table).concat()), (Some(2), "世ca".to_owned()));
        assert_eq!((table.sort(2, true), names(&table).concat()), (Some(1), "世ac".to_owned()));
        table.first = None;
        assert_eq!(table.sort(0, false), None);
    }

    #[test]
    fn nothing_is_wider_than_its_place() {
        let lines = table().draw(Some(2), 0, 14, 3);
        let texts: Vec<String> = lines.iter().map(Line::text).collect();
        assert_eq!(texts, ["NAME    ONE ▾T", "a         1   ", "世界世    -   "]);
        assert_eq!(table().draw(None, 99, 80, 2)[1].text().trim_start_matches("c "), "        3    6");
        assert!(table().draw(None, 0, 80, 1).is_empty());
        assert_eq!(Line::new(Style::Plain, "a世").clipped(2).text(), "a");
    }
}
