//! Parses an expression by precedence climbing.

use resp::Error;

use super::{Expression, Function, Operator};
use crate::engine::arguments::float;
use crate::engine::context::MAX_DEPTH;
use crate::engine::datum::Datum;
use crate::engine::error;
use crate::engine::tokenizer::{quoted_len, read_word, unescape};

const MAX_BYTES: usize = 1 << 20;
const POWER: u8 = 6;

/// With their precedence. A symbol comes before its prefixes.
const OPERATORS: &[(&str, Operator, u8)] = &[
    ("||", Operator::Or, 1),
    ("&&", Operator::And, 2),
    ("==", Operator::Equal, 3),
    ("!=", Operator::NotEqual, 3),
    ("<=", Operator::LessOrEqual, 3),
    (">=", Operator::GreaterOrEqual, 3),
    ("<", Operator::Less, 3),
    (">", Operator::Greater, 3),
    ("+", Operator::Add, 4),
    ("-", Operator::Subtract, 4),
    ("*", Operator::Multiply, 5),
    ("/", Operator::Divide, 5),
    ("%", Operator::Remainder, 5),
    ("^", Operator::Power, POWER),
];

/// Gives the position of a property in the row.
type Resolver<'a> = &'a mut dyn FnMut(&[u8]) -> Result<usize, Error>;

impl Expression {
    pub fn parse<'a>(text: &'a [u8], resolve: Resolver<'a>) -> Result<Expression, Error> {
        if text.len() > MAX_BYTES {
            return Err(error::exceeds("Expression length", MAX_BYTES));
        }
        let mut parser = Parser { text, at: 0, resolve };
        let expression = parser.chain(0, 0)?;
        if parser.rest().is_empty() { Ok(expression) } else { Err(parser.unexpected()) }
    }
}

struct Parser<'a> {
    text: &'a [u8],
    at: usize,
    resolve: Resolver<'a>,
}

impl<'a> Parser<'a> {
    fn chain(&mut self, lowest: u8, depth: usize) -> Result<Expression, Error> {
        if depth > MAX_DEPTH {
            return Err(error::too_deep(self.text, self.at));
        }
        let (first, mut rest) = (self.operand(depth + 1)?, Vec::new());
        while let Some(&(_, operator, precedence)) = OPERATORS.iter().find(|it| it.2 >= lowest && self.accept(it.0)) {
            // Only `^` associates to the right.
            rest.push((operator, self.chain((precedence + 1).min(POWER), depth + 1)?));
        }
        Ok(if rest.is_empty() { first } else { Expression::Chain(first.into(), rest) })
    }

    fn operand(&mut self, depth: usize) -> Result<Expression, Error> {
        if self.accept("(") {
            let inner = self.chain(0, depth)?;
            return if self.accept(")") { Ok(inner) } else { Err(self.unexpected()) };
        }
        if self.accept("!") {
            return Ok(Expression::Not(self.chain(POWER, depth)?.into()));
        }
        for (sign, operator) in [("-", Operator::Subtract), ("+", Operator::Add)] {
            if self.accept(sign) {
                let zero = Expression::Constant(Datum::Number(0.0));
                return Ok(Expression::Chain(zero.into(), vec![(operator, self.chain(POWER, depth)?)]));
            }
        }
        if self.accept("@") {
            let name = self.word()?;
            return (self.resolve)(&name).map(Expression::Property);
        }
        match self.rest() {
            [quote @ (b'"' | b'\''), rest @ ..] => {
                let len = quoted_len(rest, *quote).ok_or_else(|| self.unexpected())?;
                self.at += len + 2;
                Ok(Expression::Constant(Datum::text(&unescape(&rest[..len]))))
            }
            rest @ [b'0'..=b'9' | b'.', ..] => {
                let continues =
                    |pair: &&[u8]| matches!(pair, [_, b'0'..=b'9' | b'.' | b'e' | b'E'] | [b'e' | b'E', b'+' | b'-']);
                let len = 1 + rest.windows(2).take_while(continues).count();
                let number = float(&rest[..len]).ok_or_else(|| self.unexpected())?;
                self.at += len;
                Ok(Expression::Constant(Datum::Number(number)))
            }
            _ => self.call(depth),
        }
    }

    fn call(&mut self, depth: usize) -> Result<Expression, Error> {
        let (start, name) = (self.at, self.word()?.to_ascii_lowercase());
        if !self.accept("(") {
            return match &name[..] {
                b"null" => Ok(Expression::Constant(Datum::Null)),
                b"inf" => Ok(Expression::Constant(Datum::Number(f64::INFINITY))),
                _ => Err(error::syntax(self.text, start)),
            };
        }
        let mut arguments = Vec::new();
        while !self.accept(")") {
            if !arguments.is_empty() && !self.accept(",") {
                return Err(self.unexpected());
            }
            arguments.push(self.chain(0, depth)?);
        }
        match &name[..] {
            b"case" => arguments.try_into().map(Expression::Case).map_err(|_| error::function_arguments(name)),
            b"matched_terms" => Err(error::unsupported(name)),
            _ => Ok(Expression::Call(Function::find(&name, arguments.len())?, arguments)),
        }
    }

    fn word(&mut self) -> Result<Vec<u8>, Error> {
        let mut word = Vec::new();
        self.at += read_word(&self.text[self.at..], &mut word);
        if word.is_empty() { Err(self.unexpected()) } else { Ok(word) }
    }

    /// Skips white space.
    fn rest(&mut self) -> &'a [u8] {
        let rest = self.text[self.at..].trim_ascii_start();
        self.at = self.text.len() - rest.len();
        rest
    }

    fn accept(&mut self, symbol: &str) -> bool {
        let is_next = self.rest().starts_with(symbol.as_bytes());
        self.at += if is_next { symbol.len() } else { 0 };
        is_next
    }

    fn unexpected(&self) -> Error {
        error::syntax(self.text, self.at)
    }
}
