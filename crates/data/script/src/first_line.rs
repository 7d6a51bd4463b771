//! The first line of scripts and libraries, `#!lua …`, which says who runs them and how.
//!
//! The interpreter gets the text from the end of that line on, so that lines keep their numbers.

use resp::error::{Error, script};
use resp::inline;

use crate::flags::Flags;

/// The only engine there is.
pub const LUA: &[u8] = b"lua";

/// Reads the first line of a script, if it has one: its flags, and where its program begins.
pub fn of_script(body: &[u8]) -> Result<(Flags, usize), Error> {
    if !body.starts_with(b"#!") {
        return Ok((Flags::default(), 0));
    }
    let end = line_end(body).ok_or(script::SHEBANG)?;
    let words = inline::split_owned(&body[..end]).map_err(|_| script::SHEBANG_ENGINE)?;
    let Some((engine, options)) = words.split_first().filter(|(engine, _)| engine.len() >= 2) else {
        return Err(script::SHEBANG_ENGINE);
    };
    let mut flags = Flags::DECLARED;
    for option in options {
        let Some(names) = option.strip_prefix(b"flags=") else { return Err(script::shebang_option(option)) };
        for name in names.split(|byte| *byte == b',').filter(|_| !names.is_empty()) {
            flags = flags.with(Flags::named(name).ok_or_else(|| script::shebang_flag(name))?);
        }
    }
    if !engine[2..].eq_ignore_ascii_case(LUA) { Err(script::no_engine(&engine[2..])) } else { Ok((flags, end)) }
}

/// What the first line of a library says.
#[derive(Debug, PartialEq, Eq)]
pub struct Heading {
    pub name: Vec<u8>,
    pub engine: Vec<u8>,
    /// Where the program begins.
    pub end: usize,
}

/// Reads the first line of a library: `#!lua name=stock`.
pub fn of_library(code: &[u8]) -> Result<Heading, Error> {
    if !code.starts_with(b"#!") {
        return Err(script::METADATA_MISSING);
    }
    let end = line_end(code).ok_or(script::METADATA_INVALID)?;
    let mut words = inline::split_owned(&code[..end]).map_err(|_| script::METADATA_INVALID)?.into_iter();
    let engine = words.next().and_then(|word| Some(word.get(2..)?.to_vec())).ok_or(script::METADATA_INVALID)?;
    let mut name = None;
    for word in words {
        match word.split_at_checked(5) {
            Some((key, _)) if key.eq_ignore_ascii_case(b"name=") && name.is_some() => {
                return Err(script::METADATA_NAME_TWICE);
            }
            Some((key, value)) if key.eq_ignore_ascii_case(b"name=") => name = Some(value.to_vec()),
            _ => return Err(script::metadata_value(&word)),
        }
    }
    let name = name.ok_or(script::LIBRARY_NAME_MISSING)?;
    if !is_name(&name) {
        return Err(script::LIBRARY_NAME);
    }
    Ok(Heading { name, engine, end })
}

/// Whether a library or a function may be called so.
pub fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// Where the first line ends. A zero byte before that ends the text, as the peers read it.
fn line_end(text: &[u8]) -> Option<usize> {
    memchr::memchr2(b'\n', 0, text).filter(|end| text[*end] == b'\n')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_tells_its_flags() {
        assert_eq!(of_script(b"return 1"), Ok((Flags::default(), 0)));
        assert_eq!(of_script(b"#!lua\nreturn 1"), Ok((Flags::DECLARED, 5)));
        let flags = Flags::DECLARED.with(Flags::NO_WRITES).with(Flags::ALLOW_OOM);
        assert_eq!(of_script(b"#!lua flags=no-writes,allow-oom\n"), Ok((flags, 31)));
        assert_eq!(of_script(b"#!lua flags=\n"), Ok((Flags::DECLARED, 12)));
        for (body, error) in [
            ("#!lua", script::SHEBANG),
            ("#!lu\0a\n", script::SHEBANG),
            ("#!lua 'x\n", script::SHEBANG_ENGINE),
            ("#!python\n", script::no_engine(b"python")),
            ("#!\n", script::no_engine(b"")),
            ("#!lua flags=fast\n", script::shebang_flag(b"fast")),
            ("#!lua name=x\n", script::shebang_option(b"name=x")),
        ] {
            assert_eq!(of_script(body.as_bytes()), Err(error), "{body}");
        }
    }

    #[test]
    fn a_library_tells_its_name() {
        let heading = of_library(b"#!lua name=stock\nreturn 1").unwrap();
        assert_eq!((&heading.name[..], &heading.engine[..], heading.end), (&b"stock"[..], LUA, 16));
        assert_eq!(of_library(b"#! name=stock\n").map(|heading| heading.engine), Ok(Vec::new()));
        for (code, error) in [
            ("return 1", script::METADATA_MISSING),
            ("#!lua name=stock", script::METADATA_INVALID),
            ("#!\n", script::LIBRARY_NAME_MISSING),
            ("#!lua\n", script::LIBRARY_NAME_MISSING),
            ("#!lua name=a NAME=b\n", script::METADATA_NAME_TWICE),
            ("#!lua name=a b=c\n", script::metadata_value(b"b=c")),
            ("#!lua name=a-b\n", script::LIBRARY_NAME),
            ("#!lua name=\n", script::LIBRARY_NAME),
        ] {
            assert_eq!(of_library(code.as_bytes()), Err(error), "{code}");
        }
    }
}
