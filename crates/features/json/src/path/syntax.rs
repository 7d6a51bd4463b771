//! The grammar of paths.
//!
//! ```text
//!   path       = "$" segment*  |  "."  |  [name | "*"] segment*
//!   segment    = ("." | "..") (name | "*")  |  ["." | ".."] "[" selector ("," selector)* "]"
//!   selector   = quoted | integer | [integer] ":" [integer] [":" [integer]] | "*" | "?" any
//!   any        = all ("||" all)*
//!   all        = test ("&&" test)*
//!   test       = "!" test  |  "(" any ")"  |  query  |  operand ("==" | "!=" | "<" | "<=" | ">" | ">=" | "=~") operand
//!   operand    = query | quoted | number | "true" | "false" | "null"
//!   query      = ("@" | "$") segment*
//! ```

use std::borrow::Cow;

use resp::error::Error;

use crate::error;
use crate::parse::parse;
use crate::store::{MAX_DEPTH, Node};

/// A parsed path takes some twenty times the memory of its text.
pub const MAX_PATH_BYTES: usize = 1 << 20;

pub struct Path<'a> {
    /// As it was given.
    pub text: &'a [u8],
    pub is_legacy: bool,
    pub segments: Vec<Segment<'a>>,
}

pub struct Segment<'a> {
    /// Whether the selectors also apply to every descendant.
    pub is_recursive: bool,
    pub selectors: Vec<Selector<'a>>,
}

pub enum Selector<'a> {
    Name(Cow<'a, [u8]>),
    Index(i64),
    Slice { start: Option<i64>, end: Option<i64>, step: i64 },
    Wildcard,
    Filter(Box<Test<'a>>),
}

pub enum Test<'a> {
    Any(Vec<Test<'a>>),
    All(Vec<Test<'a>>),
    Not(Box<Test<'a>>),
    Exists(Query<'a>),
    Compare(Operand<'a>, Operator, Operand<'a>),
}

pub enum Operand<'a> {
    Literal(Node),
    Query(Query<'a>),
}

pub struct Query<'a> {
    pub is_from_root: bool,
    pub segments: Vec<Segment<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Matches,
}

const OPERATORS: [(&str, Operator); 7] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("=~", Operator::Matches),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("<", Operator::Less),
    (">", Operator::Greater),
];

impl<'a> Path<'a> {
    pub fn parse(text: &'a [u8]) -> Result<Self, Error> {
        // A legacy path may start with a name such as `$ref`.
        let is_legacy = !matches!(text, b"$" | [b'$', b'.' | b'[', ..]);
        let segments =
            if matches!(text, b"$" | b".") { Vec::new() } else { Parser { text, at: 0, depth: 0 }.path(is_legacy)? };
        Ok(Path { text, is_legacy, segments })
    }

    pub fn is_root(&self) -> bool {
        self.segments.is_empty()
    }

    /// The path in the JSONPath syntax, for errors.
    pub fn normalized(&self) -> Vec<u8> {
        match self.text {
            b"." => b"$".to_vec(),
            text if !self.is_legacy => text.to_vec(),
            text @ [b'.', ..] => [b"$", text].concat(),
            text => [b"$.", text].concat(),
        }
    }

    /// The last step of a path that consists of single names and indexes, and so names one place.
    pub fn last_static_step(&self) -> Option<&Selector<'a>> {
        let is_static = |segment: &Segment<'_>| {
            !segment.is_recursive && matches!(segment.selectors[..], [Selector::Name(_) | Selector::Index(_)])
        };
        self.segments.last().filter(|_| self.segments.iter().all(is_static)).map(|last| &last.selectors[0])
    }
}

struct Parser<'a> {
    text: &'a [u8],
    at: usize,
    /// The tests that enclose the position.
    depth: usize,
}

impl<'a> Parser<'a> {
    fn path(&mut self, is_legacy: bool) -> Result<Vec<Segment<'a>>, Error> {
        if self.text.len() > MAX_PATH_BYTES {
            self.at = MAX_PATH_BYTES;
            return Err(self.expected("the end of the path, which is limited to 1 MB"));
        }
        if let Err(invalid) = std::str::from_utf8(self.text) {
            self.at = invalid.valid_up_to();
            return Err(self.expected("UTF-8"));
        }
        let mut segments = Vec::new();
        if !is_legacy {
            self.at = 1;
        } else if !matches!(self.peek(), Some(b'.' | b'[')) {
            segments.push(Segment { is_recursive: false, selectors: vec![self.shorthand()?] });
        }
        let segments = self.segments(segments)?;
        if self.at < self.text.len() { Err(self.expected("'.' or '['")) } else { Ok(segments) }
    }

    fn segments(&mut self, mut segments: Vec<Segment<'a>>) -> Result<Vec<Segment<'a>>, Error> {
        loop {
            let is_recursive = self.eat("..");
            let has_dot = is_recursive || self.eat(".");
            let selectors = match self.peek() {
                Some(b'[') => self.brackets()?,
                _ if has_dot => vec![self.shorthand()?],
                _ => return Ok(segments),
            };
            segments.push(Segment { is_recursive, selectors });
        }
    }

    /// What follows a dot.
    fn shorthand(&mut self) -> Result<Selector<'a>, Error> {
        if self.peek() == Some(b'*') {
            self.at += 1;
            return Ok(Selector::Wildcard);
        }
        let ends: &[u8] = if self.depth == 0 { b".[]()*" } else { b".[]()*,=!<>&|" };
        match self.take_while(|byte| !byte.is_ascii_whitespace() && !ends.contains(&byte)) {
            [] => Err(self.expected("a name or '*'")),
            name => Ok(Selector::Name(name.into())),
        }
    }

    fn brackets(&mut self) -> Result<Vec<Selector<'a>>, Error> {
        self.at += 1;
        let mut selectors = vec![self.selector()?];
        while self.eat(",") {
            selectors.push(self.selector()?);
        }
        if self.eat("]") { Ok(selectors) } else { Err(self.expected("',' or ']'")) }
    }

    fn selector(&mut self) -> Result<Selector<'a>, Error> {
        if self.eat("*") {
            return Ok(Selector::Wildcard);
        }
        if self.eat("?") {
            return Ok(Selector::Filter(Box::new(self.any()?)));
        }
        if let Some(name) = self.quoted(false)? {
            return Ok(Selector::Name(name.into()));
        }
        let start = self.integer()?;
        if !self.eat(":") {
            return start
                .map(Selector::Index)
                .ok_or_else(|| self.expected("a quoted name, an index, a slice, '*' or '?'"));
        }
        let end = self.integer()?;
        let step = if self.eat(":") { self.integer()? } else { None };
        Ok(Selector::Slice { start, end, step: step.unwrap_or(1) })
    }

    fn any(&mut self) -> Result<Test<'a>, Error> {
        self.joined("||", Test::Any, |parser| parser.joined("&&", Test::All, Self::test))
    }

    fn joined(
        &mut self,
        operator: &str,
        join: fn(Vec<Test<'a>>) -> Test<'a>,
        part: fn(&mut Self) -> Result<Test<'a>, Error>,
    ) -> Result<Test<'a>, Error> {
        let mut parts = vec![part(self)?];
        while self.eat(operator) {
            parts.push(part(self)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { join(parts) })
    }

    fn test(&mut self) -> Result<Test<'a>, Error> {
        if self.depth > MAX_DEPTH {
            return Err(self.expected("at most 128 levels of nesting"));
        }
        self.depth += 1;
        let test = if self.eat("!") {
            Test::Not(Box::new(self.test()?))
        } else if self.eat("(") {
            let inner = self.any()?;
            if self.eat(")") { inner } else { return Err(self.expected("')'")) }
        } else {
            self.comparison()?
        };
        self.depth -= 1;
        Ok(test)
    }

    fn comparison(&mut self) -> Result<Test<'a>, Error> {
        let left = self.operand(false)?;
        match (OPERATORS.iter().find(|(text, _)| self.eat(text)), left) {
            (Some(&(_, operator)), left) => {
                Ok(Test::Compare(left, operator, self.operand(operator == Operator::Matches)?))
            }
            (None, Operand::Query(query)) => Ok(Test::Exists(query)),
            (None, Operand::Literal(_)) => Err(self.expected("a comparison operator")),
        }
    }

    fn operand(&mut self, is_pattern: bool) -> Result<Operand<'a>, Error> {
        let is_from_root = self.eat("$");
        if is_from_root || self.eat("@") {
            return Ok(Operand::Query(Query { is_from_root, segments: self.segments(Vec::new())? }));
        }
        if let Some(text) = self.quoted(is_pattern)? {
            return Ok(Operand::Literal(Node::string(&text)));
        }
        let start = self.at;
        let word = self.take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
        parse(word).map(|parsed| Operand::Literal(parsed.value)).map_err(|_| {
            self.at = start;
            self.expected("a number, a quoted string, true, false, null, '@' or '$'")
        })
    }

    /// A string in either kind of quotes. An unknown escape stays as it is, and so do the escapes that a pattern defines itself.
    fn quoted(&mut self, is_pattern: bool) -> Result<Option<Vec<u8>>, Error> {
        let Some(quote) = ["\"", "'"].into_iter().find(|quote| self.eat(quote)) else { return Ok(None) };
        let mut text = Vec::new();
        loop {
            text.extend_from_slice(self.take_while(|byte| byte != b'\\' && byte != quote.as_bytes()[0]));
            let rest = &self.text[self.at..];
            self.at += match rest {
                [] => return Err(self.expected("a closing quote")),
                [b'\\', plain @ (b'\\' | b'"' | b'\''), ..] => {
                    text.push(*plain);
                    2
                }
                [b'\\', ..] => (!is_pattern).then(|| unescape(rest, &mut text)).flatten().unwrap_or_else(|| {
                    text.push(b'\\');
                    1
                }),
                _ => {
                    self.at += 1;
                    return Ok(Some(text));
                }
            };
        }
    }

    fn integer(&mut self) -> Result<Option<i64>, Error> {
        self.skip_space();
        let start = self.at;
        let digits = self.take_while(|byte| byte.is_ascii_digit() || byte == b'-');
        if digits.is_empty() {
            return Ok(None);
        }
        std::str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).map(Some).ok_or_else(|| {
            self.at = start;
            self.expected("an integer of 64 bits")
        })
    }

    fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    fn skip_space(&mut self) {
        self.take_while(|byte| byte.is_ascii_whitespace());
    }

    /// Skips white space, and then the token if it is next.
    fn eat(&mut self, token: &str) -> bool {
        self.skip_space();
        let is_next = self.text[self.at..].starts_with(token.as_bytes());
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    fn take_while(&mut self, accept: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = &self.text[self.at..];
        let len = rest.iter().take_while(|byte| accept(**byte)).count();
        self.at += len;
        &rest[..len]
    }

    fn expected(&self, what: &str) -> Error {
        error::malformed_path(self.text, self.at, what)
    }
}

/// Decodes the JSON escape at the front of `text`, and returns its length: `\n`, `\u00e9`, or a surrogate pair.
fn unescape(text: &[u8], out: &mut Vec<u8>) -> Option<usize> {
    [2, 6, 12].into_iter().find(|len| {
        let quoted = text.get(..*len).map(|escape| [b"\"", escape, b"\""].concat());
        let decoded = quoted.and_then(|quoted| serde_json::from_slice::<char>(&quoted).ok());
        decoded.inspect(|letter| out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes())).is_some()
    })
}
