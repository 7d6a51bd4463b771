//! The payloads of DUMP and RESTORE: one value, sealed.
//!
//! ```text
//!   +------+-------+----------------+--------------+
//!   | type | value | version u16 LE | crc64 u64 LE |      the checksum is that of all bytes before it
//!   +------+-------+----------------+--------------+
//! ```
//!
//! Redis after 8.8 logs some payloads with a checksum of zero, which means that it has computed none.

use structures::crc64::crc64;
use structures::entry::Payload;
use structures::number;
use value::extension::Subject;
use value::{Limits, Value, ValueType};

use crate::decode::{Begun, Build, Dialect, Templates};
use crate::encode::{TooNew, only_version};
use crate::read::{Halt, Reader, Text};
use crate::{Acceptance, Bounds, Content, Damage, Error, Feature, Form, Kind, Version, kind, module};

const FOOTER: usize = 10;

/// Appends the payload of a value, in the oldest version that can hold it. Nothing is appended if the form's version is too old
/// for it. O(value).
pub fn write(form: Form, out: &mut Vec<u8>, content: Payload<'_, Value>) -> Result<(), TooNew> {
    write_for(form, out, Subject::default(), content)
}

/// [`write()`] for a key whose name some types store.
pub fn write_for(
    form: Form,
    out: &mut Vec<u8>,
    subject: Subject<'_>,
    content: Payload<'_, Value>,
) -> Result<(), TooNew> {
    let start = out.len();
    let form = Form { version: only_version(content).unwrap_or(form.version), ..form };
    form.typed(out, subject, content)?;
    seal(out, start, form.version_for(content));
    Ok(())
}

/// The form for `DUMP` and `MIGRATE`. Only Redis' form of a stream has room for its producers.
pub fn for_transfer(form: Form, content: Payload<'_, Value>) -> Form {
    let has_producers = matches!(content, Payload::Value(Value::Stream(it)) if it.producers.as_ref().is_some_and(|all| !all.is_empty()));
    if has_producers { Form { version: Version::REDIS_8_8, ..form } } else { form }
}

/// Appends the footer of the payload that begins at `start`.
pub(crate) fn seal(out: &mut Vec<u8>, start: usize, version: Version) {
    out.extend_from_slice(&version.0.to_le_bytes());
    let sum = crc64(0, &out[start..]);
    out.extend_from_slice(&sum.to_le_bytes());
}

/// Whether a payload has a type that Valkey cannot read.
pub fn is_of_redis_type(payload: &[u8]) -> bool {
    payload.first().is_some_and(|byte| Kind(*byte) == Kind::MODULE_2 || Kind(*byte).is_of_redis())
}

/// Whether a payload claims to hold a set with member TTLs.
pub fn has_member_ttls(payload: &[u8]) -> bool {
    payload.first().is_some_and(|byte| Kind(*byte).has_member_ttls())
}

/// Whether a payload is in a form that this server reads and never writes, so that its replicas may not read it.
pub fn is_unportable(payload: &[u8]) -> bool {
    let (Some(&byte), Some((_, version))) = (payload.first(), open(payload, Acceptance::Relaxed, false)) else {
        return false;
    };
    let is_converted = matches!(Kind(byte), Kind::HASH_2 | Kind::HASH_LISTPACK_EX_EARLY | Kind::BITMAP);
    version.is_foreign() && (is_converted || Kind(byte).has_template() || payload.ends_with(&[0; 8]))
}

/// The registered module type that a payload claims to hold.
pub fn module_type(payload: &[u8]) -> Option<&'static ValueType> {
    let id = Reader::new(payload.strip_prefix(&[Kind::MODULE_2.0])?, 0).length().ok()?;
    ValueType::named(module::name(id).as_bytes())
}

/// Why a payload is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// Its version or its checksum: the payload comes from elsewhere or was damaged on its way.
    Seal,
    /// A type that is unknown, in a version of a server that may know more.
    Foreign(u8),
    /// A value of a feature that this server lacks.
    Feature(Feature),
    /// The value itself.
    Value(Error),
}

/// Reads a payload. A string that stands in it as it is is lent from it. O(payload).
pub fn read<'a>(
    payload: &'a [u8],
    limits: &Limits,
    acceptance: Acceptance,
    check_sum: bool,
) -> Result<Content<'a>, Refused> {
    read_within(payload, limits, acceptance, check_sum, Bounds::DEFAULT)
}

/// [`read`] within these bounds.
pub fn read_within<'a>(
    payload: &'a [u8],
    limits: &Limits,
    acceptance: Acceptance,
    check_sum: bool,
    bounds: Bounds,
) -> Result<Content<'a>, Refused> {
    let (body, version) = open(payload, acceptance, check_sum).ok_or(Refused::Seal)?;
    let refuse = |offset: usize, damage| Refused::Value(Error { offset: offset as u64, damage });
    let &byte = body.first().ok_or_else(|| refuse(0, Damage::Truncated))?;
    let kind = Kind(byte);
    let known = match kind {
        Kind::HASH_2 => true,
        _ if kind.is_of_redis() => version.is_foreign(),
        _ => kind.is_common(),
    };
    if !known {
        return Err(match byte {
            kind::PATH_HASH if version.is_future() => Refused::Feature(Feature::PathHashes),
            _ if version.is_foreign() || version.is_future() => Refused::Foreign(byte),
            _ => refuse(0, Damage::Type(byte)),
        });
    }
    let mut reader = Reader::new(body, 1);
    reader.bounds = bounds;
    let dialect = Dialect { is_redis: version.is_foreign(), templates: &Templates::new() };
    match read_value(kind, &mut reader, limits, dialect) {
        Ok(content) if reader.at() == body.len() => Ok(content),
        // Valkey's reply to this type of Redis.
        _ if kind == Kind::HASH_2 && dialect.is_redis => Err(Refused::Foreign(byte)),
        Ok(_) => Err(refuse(reader.at(), Damage::Trailing)),
        Err(Halt::More(_)) => Err(refuse(body.len(), Damage::Truncated)),
        Err(Halt::Damage(damage)) => Err(refuse(reader.mark(), damage)),
    }
}

fn read_value<'a>(
    kind: Kind,
    reader: &mut Reader<'a>,
    limits: &Limits,
    dialect: Dialect<'_>,
) -> Result<Content<'a>, Halt> {
    if kind == Kind::STRING {
        let start = reader.at();
        if let Text::Plain(bytes) = reader.text()? {
            return Ok(number::parse_i64(bytes).map_or(Content::Bytes(bytes), Content::Int));
        }
        reader.rewind(start);
    }
    let mut build = match Build::begin(kind, reader, limits, false, dialect)? {
        Begun::Done(done) => return Ok(done.into()),
        Begun::Elements(build) => build,
    };
    loop {
        if let Some(done) = build.advance(reader, limits, usize::MAX)? {
            return Ok(done.into());
        }
    }
}

/// Takes the footer off, if version and checksum are right.
pub(crate) fn open(payload: &[u8], acceptance: Acceptance, check_sum: bool) -> Option<(&[u8], Version)> {
    let (body, footer) = payload.split_at_checked(payload.len().checked_sub(FOOTER)?)?;
    let (version, sum) = footer.split_at(2);
    let version = Version(u16::from_le_bytes(version.try_into().ok()?));
    if !acceptance.accepts(version) {
        return None;
    }
    let stored = u64::from_le_bytes(sum.try_into().ok()?);
    let is_unsummed = stored == 0 && version.is_foreign() && version > Version::REDIS_8_8;
    let good = !check_sum || is_unsummed || crc64(0, &payload[..payload.len() - 8]) == stored;
    good.then_some((body, version))
}
