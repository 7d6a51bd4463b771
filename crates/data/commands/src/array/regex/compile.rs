//! From the text of a regular expression to its steps.
//!
//! The dialect is the one that Redis 8.8 answers to: POSIX's extended expressions over bytes, and
//!
//! ```text
//!   \d \s \w \D \S \W    \b \B \< \>    \a \e \f \n \r \t \x41 \x{41}    \Q…\E    (?:…) (?i) (?-i:…) (?#…)    *? +? ?? {…}?
//! ```
//!
//! Within brackets a backslash is a byte like others. A repetition of nothing is nothing, and a `)` that closes nothing is itself.

use resp::error::array::Flaw;
use resp::error::{self, Error};

use super::{Bytes, Place, Step, is_of_word};

const GREATEST_BOUND: usize = 255;

/// A parenthesis that is open, or the whole expression. Numbers are places among the steps.
#[derive(Default)]
struct Group {
    start: usize,
    /// Where its present alternative begins.
    branch: usize,
    /// The jumps at the ends of the alternatives before, which will lead behind the group.
    exits: Vec<usize>,
    any_case: bool,
    /// It was opened by flags alone, and ends with the group around it.
    is_implied: bool,
}

struct Compiler<'a> {
    rest: &'a [u8],
    steps: Vec<Step>,
    room: &'a mut usize,
    group: Group,
    around: Vec<Group>,
    /// Where that begins which a repetition would repeat.
    atom: usize,
    captures: usize,
    greatest_reference: Option<usize>,
}

/// The steps of an expression, which are taken off `room`.
pub(super) fn compile(pattern: &[u8], any_case: bool, room: &mut usize) -> Result<Vec<Step>, Error> {
    let (steps, around, group) = (Vec::new(), Vec::new(), Group { any_case, ..Group::default() });
    let mut compiler =
        Compiler { rest: pattern, steps, room, group, around, atom: 0, captures: 0, greatest_reference: None };
    while let Some(byte) = compiler.next() {
        compiler.token(byte)?;
    }
    if compiler.is_in_parenthesis() {
        return Err(Flaw::Parenthesis.into());
    }
    compiler.close();
    match compiler.greatest_reference {
        Some(group) if group > compiler.captures => Err(Flaw::Reference.into()),
        Some(_) => Err(error::array::REGEX_BACKREFERENCE),
        None => Ok(compiler.steps),
    }
}

impl Compiler<'_> {
    fn next(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    /// Passes over these bytes if they come next.
    fn eat(&mut self, bytes: &[u8]) -> bool {
        self.rest.strip_prefix(bytes).map(|rest| self.rest = rest).is_some()
    }

    /// A number of up to `most` digits, if one comes next.
    fn number(&mut self, radix: u32, most: usize) -> Option<usize> {
        let mut number = None;
        for digit in self.rest.iter().take(most).map_while(|byte| char::from(*byte).to_digit(radix)) {
            number = Some(number.unwrap_or(0usize).saturating_mul(radix as usize).saturating_add(digit as usize));
            self.next();
        }
        number
    }

    fn spend(&mut self, steps: usize) -> Result<(), Flaw> {
        *self.room = self.room.checked_sub(steps).ok_or(Flaw::Size)?;
        Ok(())
    }

    fn push(&mut self, step: Step) -> Result<(), Flaw> {
        self.spend(1)?;
        self.atom = self.steps.len();
        self.steps.push(step);
        Ok(())
    }

    /// The bytes, in both cases where case does not count.
    fn cased(&self, bytes: Bytes) -> Bytes {
        if !self.group.any_case {
            return bytes;
        }
        Bytes::of(|byte| bytes.has(byte.to_ascii_lowercase()) || bytes.has(byte.to_ascii_uppercase()))
    }

    fn literal(&mut self, byte: u8) -> Result<(), Flaw> {
        self.push(Step::Byte(self.cased(Bytes::one(byte))))
    }

    fn token(&mut self, byte: u8) -> Result<(), Flaw> {
        match byte {
            b'(' => self.open(),
            b')' if self.is_in_parenthesis() => {
                self.close();
                Ok(())
            }
            b'|' => self.alternative(),
            b'*' => self.repeat(0, None),
            b'+' => self.repeat(1, None),
            b'?' => self.repeat(0, Some(1)),
            b'{' => self.bounds(),
            b'[' => self.bracket(),
            b'\\' => self.escape(),
            b'.' => self.push(Step::Byte(Bytes::default().others())),
            b'^' => self.push(Step::At(Place::Start)),
            b'$' => self.push(Step::At(Place::End)),
            _ => self.literal(byte),
        }
    }

    // --- groups

    fn is_in_parenthesis(&self) -> bool {
        self.around.iter().chain([&self.group]).skip(1).any(|group| !group.is_implied)
    }

    fn open(&mut self) -> Result<(), Flaw> {
        self.atom = self.steps.len();
        let mut group =
            Group { start: self.atom, branch: self.atom, any_case: self.group.any_case, ..Group::default() };
        if self.eat(b"?") {
            let mut is_on = true;
            group.is_implied = loop {
                match self.next().ok_or(Flaw::Flags)? {
                    b'i' => group.any_case = is_on,
                    b'-' => is_on = false,
                    // These choose among matches, and here any will do.
                    b'n' | b'r' | b'U' => {}
                    b':' => break false,
                    b')' => break true,
                    b'#' => {
                        while self.next().ok_or(Flaw::Flags)? != b')' {}
                        break true;
                    }
                    _ => return Err(Flaw::Flags),
                }
            };
        } else {
            self.captures += 1;
        }
        self.around.push(std::mem::replace(&mut self.group, group));
        Ok(())
    }

    fn alternative(&mut self) -> Result<(), Flaw> {
        self.spend(2)?;
        let len = self.steps.len() - self.group.branch;
        self.steps.insert(self.group.branch, Step::Fork(len.cast_signed() + 2));
        self.group.exits.push(self.steps.len());
        self.steps.push(Step::Jump(0));
        (self.group.branch, self.atom) = (self.steps.len(), self.steps.len());
        Ok(())
    }

    fn close(&mut self) {
        loop {
            let group = std::mem::replace(&mut self.group, self.around.pop().unwrap_or_default());
            for exit in group.exits {
                self.steps[exit] = Step::Jump((self.steps.len() - exit).cast_signed());
            }
            self.atom = group.start;
            if !group.is_implied {
                return;
            }
        }
    }

    // --- repetitions

    fn bounds(&mut self) -> Result<(), Flaw> {
        let least = self.number(10, usize::MAX);
        let has_comma = self.eat(b",");
        let most = if has_comma { self.number(10, usize::MAX) } else { least };
        if most.is_some() && least > most {
            return Err(Flaw::Bounds);
        }
        if least.max(most) > Some(GREATEST_BOUND) {
            return Err(Flaw::LargeBound);
        }
        if self.next().ok_or(Flaw::Brace)? != b'}' || least.is_none() && !has_comma {
            return Err(Flaw::Bounds);
        }
        self.repeat(least.unwrap_or(0), most)
    }

    fn repeat(&mut self, least: usize, most: Option<usize>) -> Result<(), Flaw> {
        if !self.eat(b"?") && matches!(self.rest, [b'*' | b'+', ..]) {
            return Err(Flaw::Repetition);
        }
        let atom = self.steps.split_off(self.atom);
        let (copies, len) = (most.unwrap_or(least.max(1)), atom.len().cast_signed());
        self.spend(copies.saturating_sub(1) * atom.len() + copies - least + 1)?;
        for copy in 0..copies {
            if copy >= least {
                self.steps.push(Step::Fork(len + 1));
            }
            self.steps.extend_from_slice(&atom);
        }
        if most.is_none() {
            self.steps.push(Step::Fork(-len));
        }
        Ok(())
    }

    // --- bytes

    fn escape(&mut self) -> Result<(), Flaw> {
        let byte = self.next().ok_or(Flaw::Backslash)?;
        let class = |has: fn(u8) -> bool| Step::Byte(Bytes::of(|other| has(other) == byte.is_ascii_lowercase()));
        let one = |byte| Step::Byte(self.cased(Bytes::one(byte)));
        let step = match byte {
            b'd' | b'D' => class(|byte| byte.is_ascii_digit()),
            b's' | b'S' => class(is_space),
            b'w' | b'W' => class(is_of_word),
            b'b' => Step::At(Place::Boundary),
            b'B' => Step::At(Place::NoBoundary),
            b'<' => Step::At(Place::WordStart),
            b'>' => Step::At(Place::WordEnd),
            b'a' => one(0x07),
            b'e' => one(0x1b),
            b'f' => one(0x0c),
            b'n' => one(b'\n'),
            b'r' => one(b'\r'),
            b't' => one(b'\t'),
            b'x' => {
                let has_braces = self.eat(b"{");
                let code = self.number(16, if has_braces { usize::MAX } else { 2 }).unwrap_or(0);
                if has_braces && !self.eat(b"}") {
                    return Err(Flaw::Brace);
                }
                Step::Byte(self.cased(u8::try_from(code).map_or_default(Bytes::one)))
            }
            b'Q' => {
                self.atom = self.steps.len();
                while !self.eat(b"\\E")
                    && let Some(byte) = self.next()
                {
                    self.literal(byte)?;
                }
                return Ok(());
            }
            b'0'..=b'9' => {
                self.greatest_reference = self.greatest_reference.max(Some(usize::from(byte - b'0')));
                return Ok(());
            }
            _ => one(byte),
        };
        self.push(step)
    }

    fn bracket(&mut self) -> Result<(), Flaw> {
        let is_negated = self.eat(b"^");
        let (mut bytes, mut is_first) = (Bytes::default(), true);
        while is_first || !self.eat(b"]") {
            let (more, len) = match *self.rest {
                [] => return Err(Flaw::Bracket),
                [low, b'-', high, ..] if high != b']' && low > high => return Err(Flaw::Range),
                [low, b'-', high, ..] if high != b']' => (Bytes::of(|byte| (low..=high).contains(&byte)), 3),
                [b'[', b'.' | b'=', ..] => return Err(Flaw::Collation),
                [b'[', b':', ref rest @ ..] => {
                    let len = rest.windows(2).position(|end| end == b":]").ok_or(Flaw::Class)?;
                    (named(&rest[..len]).ok_or(Flaw::Class)?, len + 4)
                }
                [b'-', next, ..] if !is_first && next != b']' => return Err(Flaw::Range),
                [byte, ..] => (Bytes::one(byte), 1),
            };
            (bytes, is_first, self.rest) = (bytes.with(more), false, &self.rest[len..]);
        }
        let bytes = self.cased(bytes);
        self.push(Step::Byte(if is_negated { bytes.others() } else { bytes }))
    }
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b'\t'..=b'\r' | b' ')
}

/// The class `[:name:]`.
fn named(name: &[u8]) -> Option<Bytes> {
    let has: fn(&u8) -> bool = match name {
        b"alnum" => u8::is_ascii_alphanumeric,
        b"alpha" => u8::is_ascii_alphabetic,
        b"blank" => |byte| matches!(byte, b'\t' | b' '),
        b"cntrl" => u8::is_ascii_control,
        b"digit" => u8::is_ascii_digit,
        b"graph" => u8::is_ascii_graphic,
        b"lower" => u8::is_ascii_lowercase,
        b"print" => |byte| matches!(byte, b' '..=b'~'),
        b"punct" => u8::is_ascii_punctuation,
        b"space" => |byte| is_space(*byte),
        b"upper" => u8::is_ascii_uppercase,
        b"xdigit" => u8::is_ascii_hexdigit,
        _ => return None,
    };
    Some(Bytes::of(|byte| has(&byte)))
}
