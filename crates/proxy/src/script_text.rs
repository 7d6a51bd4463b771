//! Which commands a Lua script may call, judged by its tokens.
//!
//! This protects applications from a mistake, and is no sandbox: a script can build a command's name at run time. Time
//! and memory are nearly linear in the text, and bounded by `MOST_TOKENS`.

use std::collections::BTreeMap;

/// A longer text counts as an indirect call.
const MOST_TOKENS: usize = 1 << 20;

/// What the text shows.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Calls<'a> {
    /// The strings that may be names of commands.
    pub commands: Vec<&'a [u8]>,
    /// Some call does not name its command in place, so any string or argument may be one.
    pub is_indirect: bool,
    pub catches_errors: bool,
    pub uses_declared_keys: bool,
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
    let mut calls = Calls::default();
    for at in 0..tokens.len() {
        match tokens[at..] {
            [Sign(b'.'), Word(b"call" | b"pcall"), Sign(b'('), Text(name), Sign(b',' | b')'), ..] => {
                calls.commands.push(name)
            }
            [Sign(b'.'), Word(b"call" | b"pcall"), ..] | [Word(b"redis" | b"server"), Sign(b'['), ..] => {
                calls.is_indirect = true
            }
            [Word(b"pcall" | b"xpcall") | Text(b"pcall"), ..] => calls.catches_errors = true,
            [Word(b"KEYS"), ..] if function.is_none() => calls.uses_declared_keys = true,
            [Word(b"keys" | b"KEYS"), Sign(b'[' | b')'), ..] if function.is_some() => calls.uses_declared_keys = true,
            _ => {}
        }
    }
    if calls.is_indirect {
        calls.commands =
            tokens.iter().filter_map(|token| if let Text(text) = token { Some(*text) } else { None }).collect();
    }
    calls
}

/// The top-level statements that name the function, and those that define a name which these use.
fn reachable<'a>(tokens: &[Token<'a>], function: &[u8]) -> Option<Vec<Token<'a>>> {
    let mut statements = statements(tokens);
    let mut definitions: BTreeMap<&[u8], Vec<usize>> = BTreeMap::new();
    let mut due = Vec::new();
    for (index, statement) in statements.iter().enumerate() {
        let head = statement.iter().take_while(|token| !matches!(token, Sign(b'=' | b'(' | b'{'))).count();
        let is_registration = statement.contains(&Word(b"register_function"));
        if is_registration
            && statement.iter().any(|token| matches!(token, Text(name) if name.eq_ignore_ascii_case(function)))
        {
            due.push(index);
        }
        let is_block = matches!(statement[0], Word(b"do" | b"if" | b"for" | b"while" | b"repeat"));
        let defining = if is_block {
            statement
        } else if is_registration {
            &[][..]
        } else {
            &statement[..head]
        };
        for token in defining {
            if let Word(name) = token
                && !matches!(*name, b"local" | b"function")
            {
                definitions.entry(name).or_default().push(index);
            }
        }
    }
    let mut reached = Vec::new();
    while let Some(index) = due.pop() {
        for &token in std::mem::take(&mut statements[index]) {
            reached.push(token);
            if let Word(name) = token {
                due.extend(definitions.remove(name).unwrap_or_default());
            }
        }
    }
    (!reached.is_empty()).then_some(reached)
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
    fn after_an_indirect_call_any_string_may_be_a_command() {
        assert_eq!(commands("local run = redis.call return run('A', 'B')", None), "A B");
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
