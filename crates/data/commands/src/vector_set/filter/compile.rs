//! From the text of an expression to its steps, by the way of two tracks: operands go straight on, operators wait until
//! none that binds more closely can come.
//!
//! An error is the rest of the text behind what could not be read; where nothing is left, or what was read does not fit together,
//! the whole text.

use std::borrow::Cow;

use super::{Operator, Step, Value};

/// An expression of more steps is refused: it is worked out for each element that a search meets.
const MOST_STEPS: usize = 1 << 14;

/// Operators by their words; where one begins as another does, the longer one stands first.
const WORDS: &[(&[u8], Operator)] = &[
    (b"or", Operator::Or),
    (b"||", Operator::Or),
    (b"and", Operator::And),
    (b"&&", Operator::And),
    (b"==", Operator::Equal),
    (b"!=", Operator::Unequal),
    (b">=", Operator::GreaterEqual),
    (b">", Operator::Greater),
    (b"<=", Operator::LessEqual),
    (b"<", Operator::Less),
    (b"in", Operator::In),
    (b"+", Operator::Plus),
    (b"-", Operator::Minus),
    (b"**", Operator::Power),
    (b"*", Operator::Times),
    (b"/", Operator::Over),
    (b"%", Operator::Modulo),
    (b"not", Operator::Not),
    (b"!", Operator::Not),
];

/// It is read, and means nothing.
const NULL: &[u8] = b"null";

impl Operator {
    fn closeness(self) -> u8 {
        match self {
            Operator::Or => 0,
            Operator::And => 1,
            Operator::Plus | Operator::Minus => 3,
            Operator::Times | Operator::Over | Operator::Modulo => 4,
            Operator::Power => 5,
            Operator::Not => 6,
            _ => 2,
        }
    }

    /// Whether it goes on before `next` comes. Of powers the last one does.
    fn precedes(self, next: Operator) -> bool {
        self.closeness() > next.closeness() || self.closeness() == next.closeness() && next != Operator::Power
    }
}

/// What may wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Waiting {
    Operator(Operator),
    Parenthesis,
}

/// The steps of an expression, or the place where it stops making sense.
pub(super) fn steps(text: &[u8]) -> Result<Vec<Step>, &[u8]> {
    let result = Reader { rest: text }.steps().map_err(|rest| rest.unwrap_or_default());
    match result {
        Ok(steps) if fits(&steps) => Ok(steps),
        Err(rest) if !rest.is_empty() => Err(rest),
        _ => Err(text),
    }
}

/// Whether each operator finds its operands, and one value is left.
fn fits(steps: &[Step]) -> bool {
    let mut values = 0usize;
    for step in steps {
        let used = match step {
            Step::Value(_) | Step::Field(_) => 0,
            Step::Do(Operator::Not) => 1,
            Step::Do(_) => 2,
        };
        match values.checked_sub(used) {
            Some(left) => values = left + 1,
            None => return false,
        }
    }
    values == 1
}

/// What could not be read; `None` if the parts do not fit together.
type Unread<'a> = Option<&'a [u8]>;

struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn steps(mut self) -> Result<Vec<Step>, Unread<'a>> {
        let (mut steps, mut waiting, mut is_behind_value) = (Vec::new(), Vec::new(), false);
        while let Some(first) = self.next() {
            if steps.len() + waiting.len() >= MOST_STEPS {
                return Err(Some(self.rest));
            }
            if first == b'(' || first == b')' {
                self.rest = &self.rest[1..];
                is_behind_value = first == b')';
                if first == b'(' {
                    waiting.push(Waiting::Parenthesis);
                    continue;
                }
                loop {
                    match waiting.pop() {
                        Some(Waiting::Operator(operator)) => steps.push(Step::Do(operator)),
                        Some(Waiting::Parenthesis) => break,
                        None => return Err(None),
                    }
                }
                continue;
            }
            if let Some(operand) = self.operand(first, is_behind_value)? {
                steps.push(operand);
                is_behind_value = true;
                continue;
            }
            let Some(operator) = self.operator()? else { continue };
            while let Some(Waiting::Operator(former)) = waiting.last().copied()
                && former.precedes(operator)
            {
                steps.push(Step::Do(former));
                waiting.pop();
            }
            waiting.push(Waiting::Operator(operator));
            is_behind_value = false;
        }
        while let Some(last) = waiting.pop() {
            match last {
                Waiting::Operator(operator) => steps.push(Step::Do(operator)),
                Waiting::Parenthesis => return Err(None),
            }
        }
        Ok(steps)
    }

    /// The next byte that is no space.
    fn next(&mut self) -> Option<u8> {
        self.rest = self.rest.trim_ascii_start();
        self.rest.first().copied()
    }

    /// Takes the bytes that are wanted.
    fn span(&mut self, wanted: impl Fn(u8) -> bool) -> &'a [u8] {
        let end = self.rest.iter().position(|byte| !wanted(*byte)).unwrap_or(self.rest.len());
        let (span, rest) = self.rest.split_at(end);
        self.rest = rest;
        span
    }

    fn operand(&mut self, first: u8, is_behind_value: bool) -> Result<Option<Step>, Unread<'a>> {
        Ok(Some(match first {
            b'.' => {
                let start = self.rest;
                self.rest = &start[1..];
                let name = self.span(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'));
                if name.is_empty() && self.rest.first().is_some_and(|byte| !byte.is_ascii()) {
                    return Err(Some(start));
                }
                Step::Field(name.into())
            }
            b'[' => Step::Value(self.list()?),
            b'-' if is_behind_value => return Ok(None),
            _ => match self.scalar(first)? {
                Some(value) => Step::Value(value),
                None => return Ok(None),
            },
        }))
    }

    /// A number or a text.
    fn scalar(&mut self, first: u8) -> Result<Option<Value<'static>>, Unread<'a>> {
        match first {
            b'"' | b'\'' => self.text(first).map(Some),
            b'-' if !self.rest.get(1).is_some_and(u8::is_ascii_digit) => Ok(None),
            b'-' | b'0'..=b'9' => {
                let start = self.rest;
                self.rest = &start[usize::from(first == b'-')..];
                self.span(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E'));
                let text = &start[..start.len() - self.rest.len()];
                let number = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
                number.map(|number| Some(Value::Number(number))).ok_or(Some(self.rest))
            }
            _ => Ok(None),
        }
    }

    /// A text with its quotes. A backslash lets a quote be part of it, and stays.
    fn text(&mut self, quote: u8) -> Result<Value<'static>, Unread<'a>> {
        let mut is_escaped = false;
        let end = self.rest.iter().skip(1).position(|byte| {
            let ends = *byte == quote && !is_escaped;
            is_escaped = *byte == b'\\' && !is_escaped;
            ends
        });
        let end = end.ok_or(None)? + 1;
        let text = self.rest[1..end].to_vec();
        self.rest = &self.rest[end + 1..];
        Ok(Value::Text(Cow::Owned(text)))
    }

    /// Numbers and texts with commas between them; one may stand behind the last.
    fn list(&mut self) -> Result<Value<'static>, Unread<'a>> {
        let mut items = Vec::new();
        self.rest = &self.rest[1..];
        loop {
            match self.next().ok_or(None)? {
                b']' => break,
                first => items.push(self.scalar(first)?.ok_or(Some(self.rest))?),
            }
            match self.next().ok_or(None)? {
                b']' => break,
                b',' => self.rest = &self.rest[1..],
                _ => return Err(Some(self.rest)),
            }
        }
        self.rest = &self.rest[1..];
        Ok(Value::List(items))
    }

    /// An operator: the longest that a run of letters, or of signs, begins with. `None` is a word that means nothing.
    fn operator(&mut self) -> Result<Option<Operator>, Unread<'a>> {
        if let Some((word, operator)) = WORDS.iter().find(|(word, _)| self.rest.starts_with(word)) {
            self.rest = &self.rest[word.len()..];
            return Ok(Some(*operator));
        }
        if let Some(rest) = self.rest.strip_prefix(NULL) {
            self.rest = rest;
            return Ok(None);
        }
        // Only an error looks for the end of a run of letters or signs: once for each word would take the square of its length.
        if self.span(|byte| byte.is_ascii_alphabetic()).is_empty() {
            self.span(|byte| b"+-*/%!<>=&|".contains(&byte));
        }
        Err(Some(self.rest))
    }
}
