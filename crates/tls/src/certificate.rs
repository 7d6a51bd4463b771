//! What a certificate says of itself: its number, how long it is valid, and whom it names.
//!
//! Whether it is to be believed is decided elsewhere ([`crate::trust`]); here it is only read.

use crate::der::{Der, GENERALIZED_TIME, INTEGER, OBJECT, OCTETS, SET, UTC_TIME};

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 0x11];
/// A name that is a URI, among the alternative names.
const URI: u8 = 0x86;
/// The extensions, in the body of a certificate.
const EXTENSIONS: u8 = 0xa3;

/// What INFO tells of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Validity {
    /// Its serial number, in hexadecimal digits.
    pub serial: String,
    /// Until when it is valid, in seconds since 1970.
    pub until: i64,
}

/// Whom a certificate names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// The common name of its subject, byte for byte.
    pub common: Option<Vec<u8>>,
    /// The URIs among its alternative names.
    pub uris: Vec<Vec<u8>>,
}

/// The parts of a certificate's body that are looked at.
struct Body<'a> {
    serial: &'a [u8],
    until: i64,
    subject: Der<'a>,
    extensions: Option<&'a [u8]>,
}

fn body(der: &[u8]) -> Option<Body<'_>> {
    let mut body = Der(der).sequence()?.sequence()?;
    // The version.
    body.optional(0xa0);
    let serial = body.expect(INTEGER)?;
    // The algorithm and the issuer.
    body.sequence()?;
    body.sequence()?;
    let mut validity = body.sequence()?;
    validity.next()?;
    let until = time(validity.next()?)?;
    let subject = body.sequence()?;
    // The key.
    body.sequence()?;
    let mut extensions = None;
    while let Some((tag, content)) = body.next() {
        if tag == EXTENSIONS {
            extensions = Some(content);
        }
    }
    Some(Body { serial, until, subject, extensions })
}

/// Reads its number and its end. `None`: this is no certificate.
pub fn validity(der: &[u8]) -> Option<Validity> {
    let Body { serial, until, .. } = body(der)?;
    let digits = match serial {
        [0, rest @ ..] if !rest.is_empty() => rest,
        all => all,
    };
    Some(Validity { serial: digits.iter().map(|byte| format!("{byte:02X}")).collect(), until })
}

/// Reads whom it names.
pub fn names(der: &[u8]) -> Names {
    let Some(mut body) = body(der) else { return Names::default() };
    let mut names = Names::default();
    while let Some(set) = body.subject.expect(SET) {
        let Some(mut pair) = Der(set).sequence() else { break };
        if pair.expect(OBJECT) == Some(COMMON_NAME) && names.common.is_none() {
            names.common = pair.next().map(|(_, text)| text.to_vec()).filter(|text| !text.is_empty());
        }
    }
    let mut extensions = body.extensions.and_then(|all| Der(all).sequence()).unwrap_or(Der(&[]));
    while let Some(mut extension) = extensions.sequence() {
        if extension.expect(OBJECT) != Some(ALTERNATIVE_NAMES) {
            continue;
        }
        // Whether it is critical.
        extension.optional(0x01);
        let mut all = extension.expect(OCTETS).and_then(|content| Der(content).sequence()).unwrap_or(Der(&[]));
        while let Some((tag, name)) = all.next() {
            if tag == URI && !name.is_empty() {
                names.uris.push(name.to_vec());
            }
        }
    }
    names
}

/// A time in UTC as seconds since 1970.
fn time((tag, text): (u8, &[u8])) -> Option<i64> {
    let digits: Vec<i64> = text.iter().map_while(|byte| char::from(*byte).to_digit(10).map(i64::from)).collect();
    let (year, rest) = match (tag, &digits[..]) {
        (UTC_TIME, [a, b, rest @ ..]) => {
            let year = a * 10 + b;
            (if year < 50 { 2000 + year } else { 1900 + year }, rest)
        }
        (GENERALIZED_TIME, [a, b, c, d, rest @ ..]) => (a * 1000 + b * 100 + c * 10 + d, rest),
        _ => return None,
    };
    let pairs: Vec<i64> = rest.chunks_exact(2).map(|pair| pair[0] * 10 + pair[1]).collect();
    let [month @ 1..=12, day @ 1..=31, hour, minute, seconds @ ..] = &pairs[..] else { return None };
    // Years begin in March here, so that the leap day is the last.
    let (year, month) = if *month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 1 - 719_468;
    Some(((days * 24 + hour) * 60 + minute) * 60 + seconds.first().unwrap_or(&0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{CLIENT, certificates};

    #[test]
    fn times_are_seconds() {
        assert_eq!(time((UTC_TIME, b"700101000000Z")), Some(0));
        assert_eq!(time((UTC_TIME, b"491231235959Z")), Some(2_524_607_999));
        assert_eq!(time((GENERALIZED_TIME, b"20240229120000Z")), Some(1_709_208_000));
        assert_eq!(time((GENERALIZED_TIME, b"20241329120000Z")), None);
        assert_eq!(time((UTC_TIME, b"nonsense")), None);
    }

    #[test]
    fn a_certificate_tells_whom_it_names() {
        let der = &certificates(CLIENT)[0];
        let names = names(der);
        assert_eq!(names.common.as_deref(), Some(&b"Client-only"[..]));
        assert_eq!(names.uris, [b"urn:valkey:user:first".to_vec(), b"urn:valkey:user:second".to_vec()]);
        let validity = validity(der).unwrap();
        assert!(validity.until > 4_000_000_000, "{validity:?}");
        assert!(!validity.serial.is_empty());
    }

    #[test]
    fn a_name_does_not_end_at_a_zero_byte() {
        let mut der = certificates(CLIENT)[0].to_vec();
        let at = der.windows(11).position(|name| name == b"Client-only").unwrap();
        der[at + 6] = 0;
        assert_eq!(names(&der).common.as_deref(), Some(&b"Client\0only"[..]));
    }

    #[test]
    fn any_cut_is_survived() {
        let der = &certificates(CLIENT)[0];
        for len in 0..der.len() {
            assert_eq!(validity(&der[..len]), None);
            assert_eq!(names(&der[..len]), Names::default());
        }
        for at in 0..der.len().min(400) {
            let mut changed = der.to_vec();
            changed[at] ^= 0xff;
            let _ = (validity(&changed), names(&changed));
        }
    }
}
