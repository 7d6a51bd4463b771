//! The value's file, and the receipt beside it, by which a start detects that this file was lost or put back. Also the
//! baseline's file.

use std::path::Path;

use platform::disk::{Disk, Making};
use platform::{Platform, state_file};
use statefile::{SHARED, SHARED_BASELINE, SHARED_RECEIPT, SHARED_REPLACED, StateFile};

use super::baseline::Baseline;
use super::value::{Value, Version};

/// Which value a directory has had last. Its text is `epoch number id origin primary`.
#[derive(Clone, PartialEq, Default)]
pub(super) struct Receipt {
    version: Version,
    origin: u64,
    /// The address of the primary from which this node, as a replica, has the value.
    pub primary: Option<String>,
}

impl Receipt {
    pub fn of(value: &Value, primary: Option<String>) -> Receipt {
        Receipt { version: value.version, origin: value.origin, primary: primary.filter(|_| !value.is_empty()) }
    }

    /// Whether it is for some version of this value.
    pub fn is_for(&self, value: &Value) -> bool {
        self.origin == value.origin
    }

    fn encode(&self) -> String {
        let Version { epoch, number, id } = self.version;
        format!("{epoch:x} {number:x} {id:x} {:x} {}\n", self.origin, self.primary.as_deref().unwrap_or_default())
    }

    fn decode(text: &str) -> Option<Receipt> {
        let mut words = text.strip_suffix('\n')?.splitn(5, ' ');
        let mut next = || u64::from_str_radix(words.next()?, 16).ok();
        let (version, origin) = (Version { epoch: next()?, number: next()?, id: next()? }, next()?);
        Some(Receipt { version, origin, primary: words.next().filter(|it| !it.is_empty()).map(str::to_owned) })
    }
}

/// The error is for the log, if the server must not start.
pub(super) fn read(platform: &Platform) -> Result<(Value, Receipt), String> {
    let decode = |body: String| Value::decode(body.as_bytes()).map_err(|error| message(&error));
    let value = body(&*platform.disk, &SHARED).and_then(|body| body.map(decode).transpose()).map_err(unusable)?;
    let decode = |body: String| Receipt::decode(&body).ok_or_else(|| "it is malformed".to_owned());
    let receipt = body(&*platform.disk, &SHARED_RECEIPT).and_then(|body| body.map(decode).transpose());
    let ignore = |why: &String| {
        platform.warning(format!("Shared configuration: {} is ignored: {why}", SHARED_RECEIPT.name));
    };
    let receipt = receipt.inspect_err(ignore).ok().flatten().unwrap_or_default();
    let problem = match value {
        Some(value) if value.version >= receipt.version => return Ok((value, receipt)),
        None if receipt.version == Version::default() => return Ok((Value::default(), receipt)),
        Some(value) => format!("it has the older version {}", value.version.number),
        None => "it is missing".to_owned(),
    };
    let advice = unusable(format!("{problem}, and this directory has had version {}", receipt.version.number));
    Err(format!("{advice}. To start without the later changes to users and settings, delete {}", SHARED_RECEIPT.name))
}

/// How the directory has lost its value, if it has. `had_file`: another file shows that there was one.
pub(crate) fn loss(disk: &dyn Disk, had_file: bool) -> Option<&'static str> {
    if state_file::is_damaged(disk, &SHARED, Path::new(SHARED.name)) {
        return Some("it cannot be decoded");
    }
    let receipt =
        body(disk, &SHARED_RECEIPT).ok().flatten().and_then(|body| Receipt::decode(&body)).unwrap_or_default();
    match body(disk, &SHARED).ok()? {
        None => (had_file || receipt.version != Version::default()).then_some("it is missing"),
        Some(body) => (Value::decode(body.as_bytes()).ok()?.version < receipt.version).then_some("it is outdated"),
    }
}

/// Replaces the receipt `last`, and the value's file if a `value` is given. After a crash at any point, the file is not
/// older than the receipt.
pub(super) fn write(disk: &dyn Disk, value: Option<&Value>, receipt: &Receipt, last: &Receipt) -> Result<(), String> {
    let write_value = || value.map_or(Ok(()), |value| replace(disk, &SHARED, &value.encode()));
    let write_receipt = || replace(disk, &SHARED_RECEIPT, &receipt.encode());
    if receipt.version < last.version {
        write_receipt().and_then(|()| write_value())
    } else {
        write_value().and_then(|()| write_receipt())
    }
}

/// Keeps a value whose changes the next one lacks.
pub(super) fn keep(disk: &dyn Disk, value: &Value) -> Result<(), String> {
    replace(disk, &SHARED_REPLACED, &value.encode())
}

pub(super) fn read_baseline(platform: &Platform) -> Option<Baseline> {
    let decode = |bytes: &[u8]| Baseline::decode(SHARED_BASELINE.envelope().open(bytes).ok()?);
    state_file::read(&*platform.disk, &*platform.host, &SHARED_BASELINE, Path::new(SHARED_BASELINE.name), decode)
}

/// The same without a warning.
pub(super) fn peek_baseline(disk: &dyn Disk) -> Option<Baseline> {
    Baseline::decode(&body(disk, &SHARED_BASELINE).ok()??)
}

pub(super) fn write_baseline(disk: &dyn Disk, baseline: &Baseline) -> Result<(), String> {
    replace(disk, &SHARED_BASELINE, &baseline.encode())
}

pub(super) fn unusable(why: String) -> String {
    format!("Shared configuration: cannot use {}: {why}. Replace it with the copy of another node", SHARED.name)
}

pub(super) fn message(error: &resp::Error) -> String {
    String::from_utf8_lossy(error.message()).into_owned()
}

fn body(disk: &dyn Disk, file: &StateFile) -> Result<Option<String>, String> {
    let Some(bytes) = disk.read(Path::new(file.name))? else { return Ok(None) };
    Ok(Some(file.envelope().open(&bytes).map_err(|damage| damage.to_string())?.to_string()))
}

fn replace(disk: &dyn Disk, file: &StateFile, body: &str) -> Result<(), String> {
    let created = disk.create(Path::new(file.name), Making { is_private: true, ..Making::default() });
    let written = created.and_then(|mut new| {
        new.write(file.envelope().seal(body).as_bytes())?;
        new.commit()
    });
    written.map_err(|why| format!("cannot write {}: {why}", file.name))
}
