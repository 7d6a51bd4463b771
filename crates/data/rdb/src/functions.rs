//! The payloads of FUNCTION DUMP and RESTORE: libraries of functions, sealed like a value.
//!
//! ```text
//!   FUNCTION2 code  FUNCTION2 code …  version u16 LE  crc64 LE
//! ```

use crate::dump::{open, seal};
use crate::read::{Halt, Reader};
use crate::{Acceptance, Form, Version, kind};

/// The payload of these libraries.
pub fn write<'c>(form: Form, codes: impl IntoIterator<Item = &'c [u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    codes.into_iter().for_each(|code| form.function(&mut out, code));
    seal(&mut out, 0, Version::COMMON);
    out
}

/// Why a payload is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// Its version or its checksum.
    Seal,
    /// It ends where a record should begin or go on.
    CutOff,
    /// Functions of a release candidate.
    PreRelease,
    /// Something else than a library.
    NoFunction,
}

/// The code of each library in a payload.
pub fn read(payload: &[u8], acceptance: Acceptance, check_sum: bool) -> Result<Vec<Vec<u8>>, Refused> {
    let (body, _) = open(payload, acceptance, check_sum).ok_or(Refused::Seal)?;
    let mut reader = Reader::new(body, 0);
    let mut codes = Vec::new();
    let cut_off = |_: Halt| Refused::CutOff;
    while reader.at() < body.len() {
        match reader.byte().map_err(cut_off)? {
            kind::FUNCTION_2 => {}
            kind::FUNCTION_PRE_GA => return Err(Refused::PreRelease),
            _ => return Err(Refused::NoFunction),
        }
        let mut code = Vec::new();
        reader.text().map_err(cut_off)?.append_to(&mut code).map_err(|_| Refused::CutOff)?;
        codes.push(code);
    }
    Ok(codes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_survive_and_damage_is_seen() {
        let long = [b"#!lua name=long\n".as_slice(), &[b' '; 500]].concat();
        let codes = [b"#!lua name=a\n".as_slice(), &long];
        let payload = write(Form::COMMON, codes);
        assert_eq!(read(&payload, Acceptance::Strict, true).unwrap(), codes);
        assert_eq!(read(&write(Form::COMMON, []), Acceptance::Strict, true).unwrap(), Vec::<Vec<u8>>::new());
        let mut bad = payload.clone();
        bad[3] ^= 1;
        assert_eq!(read(&bad, Acceptance::Strict, true), Err(Refused::Seal));
        for (body, why) in [
            (&b"\xf5\x09short"[..], Refused::CutOff),
            (b"\xf6", Refused::PreRelease),
            (b"\0\x01k\x01v", Refused::NoFunction),
        ] {
            let mut payload = body.to_vec();
            seal(&mut payload, 0, Version::COMMON);
            assert_eq!(read(&payload, Acceptance::Strict, true), Err(why));
        }
    }
}
