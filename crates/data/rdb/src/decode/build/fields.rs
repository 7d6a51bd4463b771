//! Decodes the value of a registered module type: its fields go, a batch at a time, to the type's loader.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use value::ValueType;
use value::extension::{self, Field, Format, Inbox, Invalid, Loading};

use super::{Done, non_empty};
use crate::read::{Reader, Step, Text};
use crate::{Damage, module};

/// A batch ends after so many fields, or bytes of strings.
const BATCH_FIELDS: usize = 1024;
const BATCH_BYTES: usize = 64 * 1024;

/// A value of which a part was read.
pub(crate) struct FieldsBuild {
    loading: Loading,
    inbox: Inbox,
    batch: VecDeque<Field>,
}

impl std::fmt::Debug for FieldsBuild {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FieldsBuild")
    }
}

impl FieldsBuild {
    /// Begins a value with this type ID.
    pub(super) fn new(id: u64) -> Result<Self, Damage> {
        let name = module::name(id);
        match ValueType::named(name.as_bytes()).map(|known| known.format) {
            Some(Format::Module { version, oldest, load }) if (oldest..=version).contains(&module::version(id)) => {
                let inbox = Inbox::default();
                Ok(Self {
                    loading: load(extension::Reader::new(inbox.clone(), module::version(id))),
                    inbox,
                    batch: VecDeque::new(),
                })
            }
            Some(Format::Module { .. }) => Err(Damage::ModuleVersion(name, module::version(id))),
            _ => Err(Damage::Module(name)),
        }
    }

    /// Reads up to `most` fields; the value, after its end mark. When a field is cut off, the reader is at its beginning.
    pub(super) fn advance(&mut self, reader: &mut Reader<'_>, most: usize) -> Step<Option<Done>> {
        let (mut bytes, mut halt) = (0, None);
        while self.batch.len() < most.min(BATCH_FIELDS) && bytes < BATCH_BYTES {
            let start = reader.at();
            match field(reader) {
                Ok(field) => {
                    bytes += match &field {
                        Field::String(string) => string.len(),
                        Field::End => BATCH_BYTES,
                        _ => 0,
                    };
                    self.batch.push_back(field);
                }
                Err(reason) => {
                    reader.rewind(start);
                    halt = Some(reason);
                    break;
                }
            }
        }
        // The loader pauses only when it has read all that it got, so an empty batch comes back.
        self.inbox.swap(&mut self.batch);
        match self.loading.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(value)) => Ok(Some(non_empty(value))),
            Poll::Ready(Err(Invalid(reason))) => Err(Damage::Invalid(reason).into()),
            Poll::Pending => halt.map_or(Ok(None), Err),
        }
    }
}

pub(in crate::decode) fn field(reader: &mut Reader<'_>) -> Step<Field> {
    Ok(match reader.length()? {
        module::END => Field::End,
        module::UNSIGNED => Field::Unsigned(reader.length()?),
        module::DOUBLE => Field::Double(reader.double()?),
        module::STRING => {
            let (text, mut bytes) = (reader.text()?, Vec::new());
            if let Text::Lzf { data, len } = text {
                let added = len.saturating_sub(data.len());
                reader.bounds.expansion = reader.bounds.expansion.checked_sub(added).ok_or(Damage::TooLarge)?;
            }
            text.append_to(&mut bytes)?;
            Field::String(bytes)
        }
        _ => return Err(Damage::Invalid(Invalid::LAYOUT.0).into()),
    })
}
