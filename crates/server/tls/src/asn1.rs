//! The two ASN.1 types of which `der` accepts less than certificates in use contain.

use der::asn1::{AnyRef, GeneralizedTime};
use der::{DecodeValue, EncodeValue, FixedTag, Header, Length, Reader, Tag, Tagged, Writer};

/// A BOOLEAN that is true for any byte but 0, as in OpenSSL. DER allows only 0xFF, but some issuers write 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Boolean(pub bool);

impl FixedTag for Boolean {
    const TAG: Tag = Tag::Boolean;
}

impl<'a> DecodeValue<'a> for Boolean {
    type Error = der::Error;

    fn decode_value<R: Reader<'a>>(reader: &mut R, header: Header) -> der::Result<Self> {
        if header.length() != Length::ONE {
            return Err(Self::TAG.length_error().into());
        }
        Ok(Boolean(reader.read_byte()? != 0))
    }
}

impl EncodeValue for Boolean {
    fn value_len(&self) -> der::Result<Length> {
        self.0.value_len()
    }

    fn encode_value(&self, writer: &mut impl Writer) -> der::Result<()> {
        self.0.encode_value(writer)
    }
}

/// A time of RFC 5280, 4.1.2.5, in seconds since 1970; 0 for an earlier one, which `der` cannot represent.
pub fn unix_seconds(time: AnyRef<'_>) -> der::Result<u64> {
    let century: &[u8] = match time.tag() {
        Tag::UtcTime if time.value() >= &b"50"[..] => b"19",
        Tag::UtcTime => b"20",
        Tag::GeneralizedTime => b"",
        other => return Err(other.value_error().into()),
    };
    let mut text = [century, time.value()].concat();
    let early = text.get_mut(..4).filter(|year| year.iter().all(u8::is_ascii_digit) && **year < b"1970"[..]);
    // The rest is still checked, as a date in a leap year.
    let is_early = early.map(|year| year.copy_from_slice(b"1972")).is_some();
    let time: GeneralizedTime = AnyRef::new(Tag::GeneralizedTime, &text)?.decode_as()?;
    Ok(if is_early { 0 } else { time.to_unix_duration().as_secs() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_before_1970_are_checked_and_count_as_1970() {
        for (tag, text, seconds) in [
            (Tag::UtcTime, "500101000000Z", Some(0)),
            (Tag::UtcTime, "700101000007Z", Some(7)),
            (Tag::UtcTime, "491231235959Z", Some(2_524_607_999)),
            (Tag::GeneralizedTime, "00010101000000Z", Some(0)),
            (Tag::GeneralizedTime, "99991231235959Z", Some(253_402_300_799)),
            (Tag::UtcTime, "691331230000Z", None),
            (Tag::GeneralizedTime, "-0010101000000Z", None),
            (Tag::UtcTime, "", None),
            (Tag::OctetString, "700101000000Z", None),
        ] {
            assert_eq!(unix_seconds(AnyRef::new(tag, text.as_bytes()).unwrap()).ok(), seconds, "{text}");
        }
    }
}
