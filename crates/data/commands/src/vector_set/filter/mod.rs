//! The expressions of `VSIM … FILTER`, over the attributes of an element.
//!
//! ```text
//!   .year >= 1980 and .genre in ["action", "drama"]
//!      ▼ once                                             `compile.rs`
//!   .year 1980 >= .genre [...] in and                     operands before their operators: no recursion, no parentheses
//!      ▼ for each element that the search meets           here
//!   a stack of values, and fields from the JSON text      `json.rs`
//! ```
//!
//! | | |
//! |---|---|
//! | values | numbers, texts, lists of both; of attributes `true` and `false` are 1 and 0, and `null` equals itself alone |
//! | operators | `or`, `and`; `== != > >= < <= in`; `+ -`; `* / %`; `**`; `not` binds most closely; `\|\|`, `&&` and `!` are the same words |
//! | `==` and `!=` | compare texts with texts as they are, and everything else as numbers; so do the others always |
//! | a text as a number | what it says, or 0 |
//!
//! An element without attributes, or without one that is named, is never wanted, not even by `not`.
//!
//! These are the rules of Redis 8.0, found by asking it; its messages point to the same places.

mod compile;
mod json;

use std::borrow::Cow;

use resp::error::Error;
use structures::extended::Extended;

/// A value while an expression is worked out.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value<'a> {
    Number(f64),
    Text(Cow<'a, [u8]>),
    List(Vec<Value<'a>>),
    /// A list that stands in the expression.
    Lent(&'a [Value<'a>]),
    Null,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Or,
    And,
    Equal,
    Unequal,
    Greater,
    GreaterEqual,
    Less,
    LessEqual,
    In,
    Plus,
    Minus,
    Times,
    Over,
    Modulo,
    Power,
    Not,
}

/// One step: a value comes on the stack, or some on it become one.
#[derive(Clone, Debug, PartialEq)]
enum Step {
    Value(Value<'static>),
    Field(Box<[u8]>),
    Do(Operator),
}

/// An expression that makes sense.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Filter {
    /// What is done, in order; each operator finds its operands, and one value is left.
    steps: Vec<Step>,
}

impl Filter {
    /// Reads an expression. The error names the place from which on it makes no sense.
    pub(super) fn parse(text: &[u8]) -> Result<Self, Error> {
        compile::steps(text).map(|steps| Self { steps }).map_err(resp::error::vector_set::filter)
    }

    /// Whether an element with these attributes is wanted. O(steps and attributes).
    pub(super) fn wants(&self, attributes: Option<&[u8]>) -> bool {
        attributes.and_then(|text| self.value(text)).is_some_and(|value| value.is_true())
    }

    /// What it comes to; `None` if a field is not there.
    fn value<'a>(&'a self, attributes: &'a [u8]) -> Option<Value<'a>> {
        let mut stack: Vec<Value<'a>> = Vec::new();
        for step in &self.steps {
            let value = match step {
                Step::Value(value) => value.lend(),
                Step::Field(name) => json::field(attributes, name)?,
                Step::Do(Operator::Not) => Value::of(!stack.pop()?.is_true()),
                Step::Do(operator) => {
                    let right = stack.pop()?;
                    operator.apply(&stack.pop()?, &right)
                }
            };
            stack.push(value);
        }
        stack.pop()
    }
}

impl Operator {
    fn apply(self, left: &Value<'_>, right: &Value<'_>) -> Value<'static> {
        let (a, b) = (left.number(), right.number());
        let number = match self {
            Operator::Plus => a + b,
            Operator::Minus => a - b,
            Operator::Times => a * b,
            Operator::Over => a / b,
            Operator::Modulo => a % b,
            Operator::Power => a.powf(b),
            _ => {
                return Value::of(match self {
                    Operator::Or => left.is_true() || right.is_true(),
                    Operator::And => left.is_true() && right.is_true(),
                    Operator::Equal => left.equals(right),
                    Operator::Unequal => !left.equals(right),
                    Operator::Greater => a > b,
                    Operator::GreaterEqual => a >= b,
                    Operator::Less => a < b,
                    Operator::LessEqual => a <= b,
                    _ => right.items().iter().any(|item| left.equals(item)),
                });
            }
        };
        Value::Number(number)
    }
}

impl<'a> Value<'a> {
    fn lend(&'a self) -> Self {
        match self {
            Self::Number(number) => Self::Number(*number),
            Self::Text(text) => Self::Text(Cow::Borrowed(text)),
            Self::List(list) => Self::Lent(list),
            Self::Lent(list) => Self::Lent(list),
            Self::Null => Self::Null,
        }
    }

    fn of(truth: bool) -> Self {
        Self::Number(f64::from(u8::from(truth)))
    }

    fn is_true(&self) -> bool {
        match self {
            Self::Number(number) => *number != 0.0,
            Self::Text(text) => !text.is_empty(),
            Self::List(_) | Self::Lent(_) => true,
            Self::Null => false,
        }
    }

    fn number(&self) -> f64 {
        match self {
            Self::Number(number) => *number,
            Self::Text(text) => {
                let text = text.trim_ascii_start();
                let plain = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
                plain.or_else(|| Extended::parse(text).map(Extended::to_f64)).unwrap_or(0.0)
            }
            _ => 0.0,
        }
    }

    fn items(&self) -> &[Value<'a>] {
        match self {
            Self::List(list) => list,
            Self::Lent(list) => list,
            _ => &[],
        }
    }

    fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Text(a), Self::Text(b)) => a == b,
            (Self::Null, _) | (_, Self::Null) => matches!((self, other), (Self::Null, Self::Null)),
            _ => self.number() == other.number(),
        }
    }
}

#[cfg(test)]
mod tests;
