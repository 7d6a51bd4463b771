//! Which commands a Lua script may call, judged by its tokens.
//!
//! Any use of the server's API that is not understood counts as a call of an unknown command. Time and memory are nearly
//! linear in the text, and bounded by `MOST_TOKENS`.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use resp::integer;

/// A longer text counts as an indirect call.
const MOST_TOKENS: usize = 1 << 20;

/// A pattern is looked for among so many tokens of its call, and followed through so many of them.
const PATTERN_TOKENS: usize = 32;

/// Lua allows 200 parameters or loop variables.
const MOST_NAME_TOKENS: usize = 400;

/// What the text shows.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Calls<'a> {
    /// The names of the commands that are called. With `is_indirect`, all literals that could be such a name.
    pub commands: Vec<&'a [u8]>,
    /// The first argument of each of `commands`, if it is a literal.
    pub arguments: Vec<Option<&'a [u8]>>,
    /// For each of `commands`, what is known of the start of the pattern that it would have as `KEYS` or `SCAN`.
    pub patterns: Vec<Vec<Operand<'a>>>,
    /// The script's first argument is the name of a command that it calls.
    pub calls_argument: bool,
    /// It may call any other command too.
    pub is_indirect: bool,
    pub catches_errors: bool,
}

/// A part of a string that is joined with `..`. Keys and arguments count from 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand<'a> {
    Literal(Cow<'a, [u8]>),
    Key(usize),
    Argument(usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    Word(&'a [u8]),
    Text(&'a [u8]),
    Sign(u8),
}

use Token::{Sign, Text, Word};

/// The calls of a script, or of one function of a library.
pub fn calls<'a>(code: &'a [u8], function: Option<&[u8]>) -> Calls<'a> {
    let all = tokens(code);
    if all.len() >= MOST_TOKENS {
        return Calls { is_indirect: true, ..Calls::default() };
    }
    let tokens = function.and_then(|name| reachable(&all, name)).unwrap_or(all);
    let (mut calls, constants) = (Calls::default(), constants(&tokens));
    // The names of the API's table, and those of its `call` and `pcall`.
    let (mut tables, mut callers) = (BTreeSet::from([&b"redis"[..], b"server"]), BTreeSet::new());
    for (at, token) in tokens.iter().enumerate() {
        let (before, &Word(word), after) = (&tokens[..at], token, &tokens[at + 1..]) else { continue };
        calls.catches_errors |= matches!(word, b"pcall" | b"xpcall" | b"coroutine");
        let is_field = matches!(before, [.., Word([b'A'..=b'z', ..]) | Sign(b')' | b']'), Sign(b'.')]);
        if is_field || matches!(after, [Sign(b'='), ..]) {
            continue;
        }
        calls.is_indirect |= matches!(word, b"_G" | b"getfenv" | b"setfenv" | b"load" | b"loadstring");
        let (is_caller, rest) = match after {
            _ if callers.contains(word) && tables.contains(word) => (false, &[][..]),
            _ if callers.contains(word) => (true, after),
            _ if !tables.contains(word) => continue,
            [Sign(b'.'), Word(b"call" | b"pcall"), rest @ ..] => (true, rest),
            [Sign(b'.'), Word(_), ..] => continue,
            _ => (false, after),
        };
        match (before, rest) {
            ([.., Word(b"local"), Word(alias), Sign(b'=')], [Word(_) | Sign(b';'), ..]) => {
                let names = if is_caller { &mut callers } else { &mut tables };
                names.insert(*alias);
            }
            _ if is_caller => calls.record(rest, &constants),
            _ => calls.is_indirect = true,
        }
    }
    calls.is_indirect |= calls.calls_argument && (function.is_some() || !keeps_first_argument(&tokens));
    if calls.is_indirect {
        calls = Calls { commands: Vec::new(), arguments: Vec::new(), patterns: Vec::new(), ..calls };
        for (at, token) in tokens.iter().enumerate() {
            if let (before, &Text(name), after) = (&tokens[..at], token, &tokens[at + 1..])
                && may_name_command(before, after)
            {
                calls.push(name, after, &constants);
            }
        }
    }
    calls
}

/// Whether the literal between these tokens could be passed as a command's name. That comes first in a list, or follows the
/// function in `pcall`. It is not an index, compared, or joined with another string.
fn may_name_command(before: &[Token<'_>], after: &[Token<'_>]) -> bool {
    match before {
        _ if matches!(after, [Sign(b'.'), ..]) => false,
        [.., Word(b"call" | b"pcall"), Sign(b',')] | [.., Word(b"pcall"), Sign(b'('), Word(_), Sign(b',')] => true,
        _ => !matches!(before, [.., Sign(b',' | b'[' | b'.')] | [.., Sign(b'=' | b'~'), Sign(b'=')]),
    }
}

impl<'a> Calls<'a> {
    /// Reads what follows `redis.call`.
    fn record(&mut self, tokens: &[Token<'a>], constants: &Constants<'_, 'a>) {
        match *tokens {
            [Sign(b'('), Text(name), Sign(b',' | b')'), ..] => self.push(name, &tokens[2..], constants),
            [Text(name), ..] => self.push(name, &[], constants),
            [Sign(b'('), Word(b"ARGV"), Sign(b'['), Word(b"1"), Sign(b']'), Sign(b',' | b')'), ..]
            | [Sign(b'('), Word(b"unpack"), Sign(b'('), Word(b"ARGV"), Sign(b')'), Sign(b')'), ..] => {
                self.calls_argument = true;
            }
            _ => self.is_indirect = true,
        }
    }

    /// Adds a command, given the tokens after its name.
    fn push(&mut self, name: &'a [u8], tokens: &[Token<'a>], constants: &Constants<'_, 'a>) {
        self.commands.push(name);
        self.arguments.push(match *tokens {
            [Sign(b','), Text(argument), Sign(b',' | b')'), ..] => Some(argument),
            _ => None,
        });
        let is_option = |token: &Token<'_>| matches!(token, Text(text) if text.eq_ignore_ascii_case(b"match"));
        let mut depth = 1;
        let is_in_call = |token: &&Token<'_>| {
            depth += nesting(token);
            depth > 0
        };
        let comma = match &name.to_ascii_lowercase()[..] {
            b"keys" => Some(0),
            b"scan" => tokens.iter().take(PATTERN_TOKENS).take_while(is_in_call).position(is_option).map(|at| at + 1),
            _ => None,
        };
        let mut pattern = Pattern { operands: Vec::new(), steps_left: PATTERN_TOKENS };
        if let Some([Sign(b','), expression @ ..]) = comma.and_then(|at| tokens.get(at..)) {
            pattern.read(expression, constants);
        }
        self.patterns.push(pattern.operands);
    }
}

/// 1 for an opening bracket, and -1 for a closing one.
fn nesting(token: &Token<'_>) -> i32 {
    i32::from(matches!(token, Sign(b'(' | b'{' | b'['))) - i32::from(matches!(token, Sign(b')' | b'}' | b']')))
}

/// For each local variable that is assigned once and shares its name with no parameter or loop variable, the tokens from its value on.
type Constants<'t, 'a> = BTreeMap<&'a [u8], &'t [Token<'a>]>;

fn constants<'t, 'a>(tokens: &'t [Token<'a>]) -> Constants<'t, 'a> {
    let mut assignments = assignments(tokens);
    for at in 0..tokens.len() {
        let names = match tokens[at..] {
            [Word(b"for"), ref names @ ..] => names,
            [Word(b"function"), ref rest @ ..] => {
                let open = rest.iter().take(PATTERN_TOKENS).position(|&token| token == Sign(b'('));
                open.map_or(&[][..], |open| &rest[open + 1..])
            }
            _ => continue,
        };
        for name in name_list(names.iter().take(MOST_NAME_TOKENS)) {
            assignments.remove(name);
        }
    }
    let constant = |at: usize| match tokens[at..] {
        [Word(b"local"), Word(name), Sign(b'='), ref value @ ..] if assignments.get(name) == Some(&1) => {
            Some((name, value))
        }
        _ => None,
    };
    (0..tokens.len()).filter_map(constant).collect()
}

/// The operands with which a pattern starts, as far as the text shows them.
struct Pattern<'a> {
    operands: Vec<Operand<'a>>,
    steps_left: usize,
}

impl<'a> Pattern<'a> {
    /// Adds the operands of an expression. Returns the tokens after it, if all of it is known.
    fn read<'t>(&mut self, mut rest: &'t [Token<'a>], constants: &Constants<'_, 'a>) -> Option<&'t [Token<'a>]> {
        if is_conditional(rest) {
            return None;
        }
        loop {
            self.steps_left = self.steps_left.checked_sub(1)?;
            let after = match *rest {
                // A method can return anything.
                [Word(_), Sign(b':'), ..] | [Word(_), Sign(b'['), _, Sign(b']'), Sign(b':'), ..] => return None,
                [Text(text), ref after @ ..] => {
                    self.operands.push(Operand::Literal(text.into()));
                    after
                }
                [Word(table), Sign(b'['), Word(index), Sign(b']'), ref after @ ..] => {
                    let index = integer::parse_unsigned(index)? as usize;
                    self.operands.push(match table {
                        b"KEYS" | b"keys" => Operand::Key(index),
                        b"ARGV" | b"argv" | b"args" => Operand::Argument(index),
                        _ => return None,
                    });
                    after
                }
                [Word(b"string"), Sign(b'.'), Word(b"format"), Sign(b'('), Text(format), ref arguments @ ..] => {
                    let (mut pieces, mut after) = (format.split(|&byte| byte == b'%'), arguments);
                    self.operands.push(Operand::Literal(pieces.next()?.into()));
                    for piece in pieces {
                        let ([b's', text @ ..], [Sign(b','), argument @ ..]) = (piece, after) else { return None };
                        after = self.read(argument, constants)?;
                        self.operands.push(Operand::Literal(text.into()));
                    }
                    after.strip_prefix(&[Sign(b')')])?
                }
                [Word(name), ref after @ ..] => {
                    self.read(constants.get(name)?, constants)?;
                    after
                }
                _ => return None,
            };
            let [Sign(b'.'), Sign(b'.'), next @ ..] = after else { return Some(after) };
            rest = next;
        }
    }
}

/// Whether the leading expression is `a and b`, whose value does not start with `a`.
fn is_conditional(tokens: &[Token<'_>]) -> bool {
    let mut depth = 0;
    for pair in tokens.windows(2).take(PATTERN_TOKENS) {
        depth += nesting(&pair[0]);
        match pair {
            _ if depth > 0 => {}
            [_, Word(b"and")] => return true,
            [_, Sign(b',' | b';' | b')' | b'}')] | [Word(_) | Text(_) | Sign(b')' | b']' | b'}'), Word(_)] => break,
            _ => {}
        }
    }
    false
}

/// Whether `ARGV[1]` and `unpack` are only read.
fn keeps_first_argument(tokens: &[Token<'_>]) -> bool {
    (0..tokens.len()).all(|at| match tokens.split_at(at) {
        ([.., Sign(b'(')], [Word(b"ARGV"), Sign(b'['), ..] | [Word(b"unpack"), Sign(b'('), ..])
        | ([.., Sign(b',')], [Word(b"unpack"), Sign(b'('), ..])
        | ([.., Word(b"unpack"), Sign(b'(')] | [.., Sign(b'#')], _)
        | (_, [Word(b"ARGV"), Sign(b'['), Word([b'2'..=b'9']), Sign(b']'), ..]) => true,
        (_, rest) => !matches!(rest[0], Word(b"ARGV" | b"unpack")),
    })
}

/// The function's registration, and the top-level functions and constants that it uses. `None` if any code of the library
/// may run: the registration is indirect, or the function uses a variable in which other code could store a function.
fn reachable<'a>(tokens: &[Token<'a>], function: &[u8]) -> Option<Vec<Token<'a>>> {
    let (statements, assignments) = (statements(tokens), assignments(tokens));
    let mut definitions = BTreeMap::new();
    for &statement in &statements {
        match *statement {
            [Word(b"local"), Word(b"function"), Word(name), ..]
            | [Word(b"local"), Word(name), Sign(b'='), Word(b"function" | [b'0'..=b'9', ..]) | Text(_), ..] => {
                definitions.insert(name, (assignments.get(name) == Some(&1)).then_some(statement));
            }
            [Word(b"local"), ref rest @ ..] => definitions.extend(name_list(rest.iter()).map(|name| (name, None))),
            _ => {}
        }
    }
    let registers =
        |statement: &&[Token<'_>]| registered(statement).is_some_and(|name| name.eq_ignore_ascii_case(function));
    let mut due: Vec<_> = statements.into_iter().filter(registers).collect();
    let mut reached = Vec::new();
    while let Some(statement) = due.pop() {
        reached.extend_from_slice(statement);
        for token in statement {
            if let Word(name) = token
                && let Some(definition) = definitions.remove(name)
            {
                due.push(definition?);
            }
        }
    }
    (!reached.is_empty()).then_some(reached)
}

/// The literal name under which a statement registers a function.
fn registered<'a>(statement: &[Token<'a>]) -> Option<&'a [u8]> {
    let [Word(b"redis" | b"server"), Sign(b'.'), Word(b"register_function"), rest @ ..] = statement else {
        return None;
    };
    if let [Sign(b'('), Text(name), Sign(b','), ..] = *rest {
        return Some(name);
    }
    rest.windows(4).take_while(|field| field[0] != Word(b"function")).find_map(|field| match *field {
        [Word(b"function_name"), Sign(b'='), Text(name), Sign(b',' | b'}')] => Some(name),
        _ => None,
    })
}

/// How often each name may be given a value, in any scope.
fn assignments<'a>(tokens: &[Token<'a>]) -> BTreeMap<&'a [u8], usize> {
    let mut counts = BTreeMap::new();
    let mut count = |name| *counts.entry(name).or_default() += 1;
    for at in 0..tokens.len() {
        match tokens[at..] {
            [Word(b"function"), Word(name), ..] => count(name),
            [Sign(b'='), next, ..] if next != Sign(b'=') => name_list(tokens[..at].iter().rev()).for_each(&mut count),
            _ => {}
        }
    }
    counts
}

/// The names in a leading `a, b, c`.
fn name_list<'t, 'a: 't>(mut tokens: impl Iterator<Item = &'t Token<'a>>) -> impl Iterator<Item = &'a [u8]> {
    let mut has_more = true;
    std::iter::from_fn(move || {
        let &Word(name) = tokens.next().filter(|_| has_more)? else { return None };
        has_more = tokens.next() == Some(&Sign(b','));
        Some(name)
    })
}

/// Outside brackets and blocks, a statement begins where a word follows a complete expression.
fn statements<'t, 'a>(tokens: &'t [Token<'a>]) -> Vec<&'t [Token<'a>]> {
    let mut depth = 0usize;
    let continues = |before: &Token<'_>, token: &Token<'_>| {
        match before {
            Word(b"function" | b"do" | b"if" | b"repeat") | Sign(b'(' | b'{' | b'[') => depth += 1,
            Word(b"end" | b"until") | Sign(b')' | b'}' | b']') => depth = depth.saturating_sub(1),
            _ => {}
        }
        let is_complete = match before {
            Word(word) => !matches!(*word, b"local" | b"and" | b"or" | b"not" | b"for" | b"in" | b"while" | b"until"),
            Text(_) => true,
            Sign(sign) => b")}];".contains(sign),
        };
        depth > 0 || !is_complete || !matches!(token, Word(word) if !matches!(*word, b"and" | b"or" | b"in"))
    };
    tokens.chunk_by(continues).collect()
}

fn tokens(mut code: &[u8]) -> Vec<Token<'_>> {
    let line = |code: &[u8]| memchr::memchr(b'\n', code).unwrap_or(code.len());
    let is_letter = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
    let mut tokens = Vec::new();
    while let Some(&first) = code.first().filter(|_| tokens.len() < MOST_TOKENS) {
        let (token, len) = match code {
            [b'#', b'!', ..] => (None, line(code)),
            [b'-', b'-', rest @ ..] => (None, long_string(rest).map_or_else(|| line(code), |(_, len)| 2 + len)),
            [b'"' | b'\'', ..] => {
                let mut end = 1;
                while let Some(&byte) = code.get(end).filter(|&&byte| byte != first) {
                    end += 1 + usize::from(byte == b'\\');
                }
                (code.get(1..end).map(Text), end + 1)
            }
            _ if first.is_ascii_whitespace() => (None, 1),
            _ => match (long_string(code), code.iter().take_while(is_letter).count()) {
                (Some((text, len)), _) => (Some(Text(text)), len),
                (None, 0) => (Some(Sign(first)), 1),
                (None, len) => (Some(Word(&code[..len])), len),
            },
        };
        tokens.extend(token);
        code = code.get(len..).unwrap_or_default();
    }
    tokens
}

/// The contents and the whole length of `[[text]]` or `[==[text]==]` at the start.
fn long_string(code: &[u8]) -> Option<(&[u8], usize)> {
    let level = code.strip_prefix(b"[")?.iter().take_while(|&&byte| byte == b'=').count();
    let rest = code[1 + level..].strip_prefix(b"[")?;
    let close = [b"]", &code[1..1 + level], b"]"].concat();
    let len = memchr::memmem::find(rest, &close).unwrap_or(rest.len());
    Some((&rest[..len], len + 2 * close.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(code: &str, function: Option<&str>) -> String {
        String::from_utf8(calls(code.as_bytes(), function.map(str::as_bytes)).commands.join(&b' ')).unwrap()
    }

    #[test]
    fn comments_and_strings_are_not_calls() {
        let code = "-- redis.call('A')\n--[=[\nredis.call('B')]=] x = \"\\\" redis.call('C')\" redis.call([[D]], 'E')";
        assert_eq!(commands(code, None), "D");
    }

    #[test]
    fn local_aliases_are_followed() {
        assert_eq!(commands("local r = redis local run = r.call return run('A', 'B')", None), "A");
        assert!(calls(b"local r = redis return r['call']('A')", None).is_indirect);
    }

    #[test]
    fn a_function_that_cannot_be_traced_has_the_calls_of_its_library() {
        let code = "local function size() return redis.call('DBSIZE') end
            local function add(name, f) redis.register_function(name, f) end
            local hook
            local function set(f) hook = f end
            add('size', size) set(size)
            redis.register_function('hooked', function() return hook() end)
            redis.register_function('help', function() return {'size'} end)";
        assert_eq!(["size", "hooked", "help"].map(|name| commands(code, Some(name))), ["DBSIZE", "DBSIZE", ""]);
    }

    #[test]
    fn a_function_has_the_calls_of_its_helpers_and_not_those_of_other_functions() {
        let code = "#!lua name=app
            local function all() if true then return redis.call('KEYS', '*') end end
            local count = function() return #all() end
            redis.register_function('now', function() return redis.call('TIME') end)
            redis.register_function{function_name = 'size', callback = count}";
        assert_eq!(commands(code, Some("now")), "TIME");
        assert_eq!(commands(code, Some("size")), "KEYS");
        assert_eq!(commands(code, Some("computed")), "KEYS TIME");
    }
}
