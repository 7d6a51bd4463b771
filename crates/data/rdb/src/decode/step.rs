//! One step of the decoder: an opcode with what belongs to it, a key with its string, or elements of a collection.

use std::ops::Range;
use std::sync::Arc;

use value::extension::{AuxRecord, AuxType, Field};
use value::{RawString, Value};

use super::build::{Done, module_field, skip_module, template};
use super::{Begun, Build, Decoder, Dialect, Doing, inline};
use crate::envelope::{self, Decompressor, Payload};
use crate::read::{Halt, Length, Reader, Step, Text};
use crate::{Damage, Feature, Header, Kind, Magic, Summed, kind};

/// Elements of a collection that are read before the decoder looks up again.
const BATCH: usize = 1024;

/// The length of a slot import's name.
const IMPORT_NAME: usize = 40;
const SLOTS: u64 = 16384;

/// Bytes below this are types, those above opcodes, in every version there is.
const TYPES: u8 = 128;

/// Strings longer than this go to their place as they arrive, so that they are never in memory twice.
const LONG: u64 = 1 << 20;

/// Memory that a string may get before its bytes have come, whatever its announced length and that of the file.
const AHEAD: usize = 16 << 20;

/// How long the key behind an unknown type may be, to be waited for.
const LONGEST_NAME: usize = 1 << 16;

/// Where the decoder is.
#[derive(Debug)]
pub(super) enum State {
    Start,
    Body,
    /// Inside the auxiliary record of a registered module.
    AuxRecord(AuxRecord),
    /// Inside a collection; the key is in [`Decoder::first`].
    Value {
        build: Box<Build>,
        kind: Kind,
    },
    /// Inside a long string; the key is in [`Decoder::first`].
    Long {
        left: usize,
        text: RawString,
    },
    /// Inside the ranges of a slot import.
    SlotRanges {
        left: u64,
    },
    /// Inside a module's data.
    Module {
        name: Box<str>,
    },
    Done,
}

/// Where a string is.
#[derive(Clone, Copy, Debug)]
pub(super) enum Place {
    Input { start: usize, end: usize },
    Scratch,
}

impl Place {
    pub(super) fn lend<'a>(self, input: &'a [u8], scratch: &'a [u8]) -> &'a [u8] {
        match self {
            Self::Input { start, end } => &input[start..end],
            Self::Scratch => scratch,
        }
    }

    /// The place of a text that was read last; one that does not stand in the input as it is is written to `scratch`.
    fn of(text: Text<'_>, reader: &Reader<'_>, scratch: &mut Vec<u8>) -> Result<Self, Damage> {
        match text {
            Text::Plain(bytes) => Ok(Self::Input { start: reader.at() - bytes.len(), end: reader.at() }),
            _ => {
                scratch.clear();
                text.append_to(scratch)?;
                Ok(Self::Scratch)
            }
        }
    }
}

/// An event before its strings are lent.
#[derive(Debug)]
pub(super) enum Token {
    Header(Header),
    Aux { name: Place, value: Place },
    SelectDb(u64),
    Resize { keys: u64, expires: u64 },
    SlotInfo { slot: u64, keys: u64, expires: u64 },
    SlotImport,
    Function(Place),
    ModuleAux { module: Box<str>, is_empty: bool },
    AuxRecord(AuxRecord),
    Command(Vec<Range<usize>>),
    String { key: Place, value: Place },
    Integer { key: Place, value: i64 },
    Collection { kind: Kind, content: Done },
    Eof(Summed),
}

impl Decoder {
    /// Does one step. On [`Halt::More`] nothing has changed; on damage `at` is where it is.
    pub(super) fn step(&mut self) -> Step<Option<Token>> {
        match self.state {
            State::Start => self.start().map(Some),
            State::Body => self.opcode(),
            State::Value { .. } => self.elements(),
            State::Long { .. } => self.long_string(),
            State::SlotRanges { .. } => self.slot_ranges(),
            State::Module { .. } => self.module_aux(),
            State::AuxRecord(_) => self.aux_field(),
            State::Done => Ok(None),
        }
    }

    fn start(&mut self) -> Step<Token> {
        if self.decompressor.is_none() && self.buffer.starts_with(envelope::MAGIC) {
            let decompressor = self.decompressor.insert(Box::new(Decompressor::new(Payload::Snapshot)));
            decompressor.feed(&std::mem::take(&mut self.buffer));
        }
        let mut reader = Reader::new(&self.buffer, self.at);
        let bytes = reader.take(Header::LEN)?.try_into().map_err(|_| Damage::Signature)?;
        let header = Header::parse(bytes).ok_or(Damage::Signature)?;
        self.header = Some(header);
        if !header.is_accepted(self.options.acceptance) {
            return Err(Damage::Version(header.version.0).into());
        }
        self.at = reader.at();
        self.state = State::Body;
        Ok(Token::Header(header))
    }

    /// Reads an opcode or a type with what belongs to it.
    fn opcode(&mut self) -> Step<Option<Token>> {
        // The buffer is taken out so that scratch space can be written while it is read.
        let buffer = std::mem::take(&mut self.buffer);
        let mut reader = Reader::new(&buffer, self.at);
        reader.bounds = self.options.bounds;
        self.named = false;
        let result = self.opcode_in(&mut reader);
        let (at, mark) = (reader.at(), reader.mark());
        self.buffer = buffer;
        match result {
            Ok(Next::Token(token)) => {
                self.at = at;
                Ok(Some(token))
            }
            Ok(Next::Nothing) => {
                self.at = at;
                Ok(None)
            }
            Ok(Next::End) => self.end(at).map(Some),
            Err(Halt::Damage(damage)) => {
                self.at = mark;
                Err(damage.into())
            }
            Err(more) => Err(more),
        }
    }

    fn opcode_in(&mut self, reader: &mut Reader<'_>) -> Step<Next> {
        self.doing = Doing::ReadType;
        let byte = reader.byte()?;
        Ok(match byte {
            kind::EXPIRE_SECONDS => {
                self.doing = Doing::ReadExpire;
                self.attributes.expire = Some(i64::from(reader.u32_le()?.cast_signed()) * 1000);
                Next::Nothing
            }
            kind::EXPIRE_MS => {
                self.doing = Doing::ReadExpire;
                self.attributes.expire = Some(reader.i64_le()?);
                Next::Nothing
            }
            kind::FREQ => {
                self.attributes.freq = Some(reader.byte()?);
                Next::Nothing
            }
            kind::IDLE => {
                self.attributes.idle = Some(reader.length()?);
                Next::Nothing
            }
            kind::EOF => Next::End,
            kind::SELECT_DB => {
                self.doing = Doing::ReadLength;
                Next::Token(Token::SelectDb(reader.length()?))
            }
            kind::RESIZE_DB => {
                self.doing = Doing::ReadLength;
                Next::Token(Token::Resize { keys: reader.length()?, expires: reader.length()? })
            }
            kind::SLOT_INFO => Next::Token(Token::SlotInfo {
                slot: reader.length()?,
                keys: reader.length()?,
                expires: reader.length()?,
            }),
            kind::SLOT_IMPORT if self.is_valkey() => {
                self.slot_import(reader)?;
                Next::Nothing
            }
            kind::INLINE_COMMAND if self.header.is_some_and(|header| header.version.is_future()) => {
                Next::Token(Token::Command(inline::command(reader)?))
            }
            kind::TEMPLATE if self.is_redis() => {
                let (id, names) = (reader.length()?, template::names(reader)?);
                if Arc::make_mut(&mut self.templates).insert(id, names).is_some() {
                    return Err(Damage::Invalid("Hash template that is defined twice").into());
                }
                Next::Nothing
            }
            kind::BLESSED if self.is_redis() => {
                let mut ahead = reader.clone();
                let kind = ahead.byte()?;
                self.name_unknown(&ahead, kind)?;
                return Err(Damage::Feature(Feature::BlessedKeys).into());
            }
            kind::AUX => {
                self.doing = Doing::ReadAux;
                let name = Place::of(reader.text()?, reader, &mut self.first)?;
                let value = Place::of(reader.text()?, reader, &mut self.second)?;
                Next::Token(Token::Aux { name, value })
            }
            kind::MODULE_AUX => {
                self.doing = Doing::ReadModuleAux;
                let id = reader.length()?;
                let name = crate::module::name(id);
                // What follows is the time of loading, as an unsigned number.
                if reader.length()? != 2 {
                    return Err(Damage::ModuleAux.into());
                }
                reader.length()?;
                let mut ahead = reader.clone();
                if is_unused_module(&mut ahead)? {
                    *reader = ahead;
                    return Ok(Next::Token(Token::ModuleAux { module: name, is_empty: true }));
                }
                if let Some(of) = AuxType::find(&name, crate::module::version(id)) {
                    self.state = State::AuxRecord(AuxRecord { of, fields: Vec::new() });
                    return Ok(Next::Nothing);
                }
                if !self.options.skip {
                    return Err(Damage::ModuleNotes(name).into());
                }
                self.state = State::Module { name };
                Next::Nothing
            }
            kind::FUNCTION_PRE_GA => return Err(Damage::FunctionPreRelease.into()),
            kind::FUNCTION_2 => {
                self.doing = Doing::ReadFunctions;
                Next::Token(Token::Function(Place::of(reader.text()?, reader, &mut self.first)?))
            }
            _ => self.record(reader, byte)?,
        })
    }

    fn is_valkey(&self) -> bool {
        self.header.is_some_and(|header| header.magic == Magic::Valkey)
    }

    /// Whether the version is one of Redis' own.
    pub(super) fn is_redis(&self) -> bool {
        self.header.is_some_and(|header| header.magic == Magic::Redis && header.version.is_foreign())
    }

    /// Whether a byte is a type in a file of this version.
    pub(super) fn check_kind(&self, byte: u8) -> Result<Kind, Damage> {
        let kind = Kind(byte);
        let known = match kind {
            _ if kind.is_common() => true,
            Kind::HASH_2 => self.is_valkey() || self.is_redis(),
            Kind(kind::PATH_HASH) if self.header.is_some_and(|header| header.version.is_future()) => {
                return Err(Damage::Feature(Feature::PathHashes));
            }
            _ if kind.is_of_redis() => self.is_redis(),
            _ => false,
        };
        if known {
            Ok(kind)
        } else if !self.is_valkey() && kind::FOREIGN.contains(&byte) {
            Err(Damage::Foreign(byte))
        } else {
            Err(Damage::Type(byte))
        }
    }

    /// Reads a key, and its value unless that comes in elements.
    fn record(&mut self, reader: &mut Reader<'_>, byte: u8) -> Step<Next> {
        let kind = match self.check_kind(byte) {
            Ok(kind) => kind,
            Err(damage) => {
                self.name_unknown(reader, byte)?;
                return Err(damage.into());
            }
        };
        self.kind = Some(kind);
        self.doing = Doing::ReadKey;
        let text = reader.text()?;
        if kind == Kind::STRING {
            let mut ahead = reader.clone();
            if reader.has_long_length()
                && let Ok(Length::Plain(len @ LONG..)) = ahead.length_or_special()
                && let Ok(left) = usize::try_from(len)
            {
                self.first.clear();
                text.append_to(&mut self.first)?;
                (self.named, self.doing) = (true, Doing::ReadValue);
                let known = (reader.bytes().len() - ahead.at()).saturating_add(self.expected);
                self.state = State::Long { left, text: RawString::with_capacity(left.min(known.max(AHEAD))) };
                *reader = ahead;
                return Ok(Next::Nothing);
            }
            let key = Place::of(text, reader, &mut self.first)?;
            self.doing = Doing::ReadValue;
            let value = reader.text().and_then(|text| match text {
                Text::Int(value) => Ok(Token::Integer { key, value: i64::from(value) }),
                text if let Some(string) = text.long_string()? => {
                    Ok(Token::Collection { kind, content: Done::Value(Value::Raw(string)) })
                }
                text => Ok(Token::String { key, value: Place::of(text, reader, &mut self.second)? }),
            });
            if let (Err(Halt::Damage(_)) | Ok(Token::Collection { .. }), Place::Input { start, end }) = (&value, key) {
                self.first = reader.bytes()[start..end].to_vec();
            }
            self.named = matches!(value, Err(Halt::Damage(_)));
            return value.map(Next::Token);
        }
        let begin = reader.at();
        self.first.clear();
        text.append_to(&mut self.first)?;
        self.named = true;
        self.doing = Doing::ReadValue;
        let dialect = Dialect { is_redis: self.is_redis(), templates: &self.templates };
        Ok(match Build::begin(kind, reader, &self.options.limits, self.options.skip, dialect) {
            Ok(Begun::Done(content)) => Next::Token(Token::Collection { kind, content }),
            Ok(Begun::Elements(build)) => {
                self.state = State::Value { build: Box::new(build), kind };
                Next::Nothing
            }
            Err(Halt::Damage(damage @ (Damage::Unsupported(_) | Damage::Module(_) | Damage::ModuleVersion(..)))) => {
                reader.rewind(begin);
                return Err(damage.into());
            }
            Err(halt) => return Err(halt),
        })
    }

    /// Takes what has come of a long string.
    fn long_string(&mut self) -> Step<Option<Token>> {
        let State::Long { left, text } = &mut self.state else { return Ok(None) };
        let come = &self.buffer[self.at..];
        let part = &come[..come.len().min(*left)];
        if part.is_empty() {
            return Err(Halt::More(self.at + 1));
        }
        // What is announced is believed no further than as much again as has come.
        text.reserve(part.len().max(text.len().min(*left)));
        text.add_part(part);
        *left -= part.len();
        self.at += part.len();
        if *left > 0 {
            return Ok(None);
        }
        let mut text = std::mem::take(text);
        self.state = State::Body;
        text.finish();
        Ok(Some(Token::Collection { kind: Kind::STRING, content: Done::Value(Value::Raw(text)) }))
    }

    /// A type that is not known has a key behind it, like all others: that is what its owner knows it by. The reader stays
    /// where it is.
    fn name_unknown(&mut self, reader: &Reader<'_>, byte: u8) -> Step<()> {
        if byte >= TYPES {
            return Ok(());
        }
        let mut ahead = reader.clone();
        match ahead.text() {
            Ok(text) => {
                self.first.clear();
                self.named = text.append_to(&mut self.first).is_ok();
            }
            Err(Halt::More(needed)) if !self.finished && needed <= reader.at() + LONGEST_NAME => {
                return Err(Halt::More(needed));
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// Reads elements of the collection that was begun.
    fn elements(&mut self) -> Step<Option<Token>> {
        let State::Value { build, kind } = &mut self.state else { return Ok(None) };
        let kind = *kind;
        let mut reader = Reader::new(&self.buffer, self.at);
        let result = build.advance(&mut reader, &self.options.limits, BATCH);
        // Elements that were read are read, even if the next one is cut off.
        self.at = reader.at();
        match result {
            Ok(Some(content)) => {
                self.state = State::Body;
                Ok(Some(Token::Collection { kind, content }))
            }
            Ok(None) => Ok(None),
            Err(Halt::Damage(damage)) => {
                self.at = reader.mark();
                Err(damage.into())
            }
            Err(more) => Err(more),
        }
    }

    fn slot_import(&mut self, reader: &mut Reader<'_>) -> Step<()> {
        self.first.clear();
        reader.text()?.append_to(&mut self.first)?;
        if self.first.len() != IMPORT_NAME {
            return Err(Damage::SlotImportName.into());
        }
        self.slots.clear();
        self.state = State::SlotRanges { left: reader.length()? };
        Ok(())
    }

    fn slot_ranges(&mut self) -> Step<Option<Token>> {
        let State::SlotRanges { left } = &mut self.state else { return Ok(None) };
        if *left == 0 {
            self.state = State::Body;
            return Ok(Some(Token::SlotImport));
        }
        let mut reader = Reader::new(&self.buffer, self.at);
        let (start, end) = (reader.length()?, reader.length()?);
        // Ranges that do not overlap are as many as there are slots at most.
        if start > end || end >= SLOTS || self.slots.len() as u64 >= SLOTS {
            return Err(Damage::SlotRange.into());
        }
        self.slots.push((start as u16, end as u16));
        *left -= 1;
        self.at = reader.at();
        Ok(None)
    }

    fn aux_field(&mut self) -> Step<Option<Token>> {
        let State::AuxRecord(record) = &mut self.state else { return Ok(None) };
        let mut reader = Reader::new(&self.buffer, self.at);
        let field = module_field(&mut reader)?;
        self.at = reader.at();
        if field != Field::End {
            record.fields.push(field);
            return Ok(None);
        }
        let record = AuxRecord { of: record.of, fields: std::mem::take(&mut record.fields) };
        self.state = State::Body;
        Ok(Some(Token::AuxRecord(record)))
    }

    fn module_aux(&mut self) -> Step<Option<Token>> {
        let State::Module { name } = &mut self.state else { return Ok(None) };
        let mut reader = Reader::new(&self.buffer, self.at);
        let result = skip_module(&mut reader, BATCH);
        self.at = reader.at();
        match result {
            Ok(None) => Ok(None),
            Ok(Some(_)) => {
                let module = std::mem::take(name);
                self.state = State::Body;
                Ok(Some(Token::ModuleAux { module, is_empty: false }))
            }
            Err(halt) => Err(halt),
        }
    }
}

/// What a step over an opcode has found.
enum Next {
    Token(Token),
    /// Something that belongs to what follows.
    Nothing,
    /// The end mark.
    End,
}

/// Reads a module's auxiliary record if it holds no data. A module that is loaded but unused writes nothing, or counts that are
/// all zero: RediSearch writes how many indexes and dictionaries it has.
fn is_unused_module(reader: &mut Reader<'_>) -> Step<bool> {
    const END: u64 = 0;
    const SIGNED: u64 = 1;
    const UNSIGNED: u64 = 2;
    const MOST_COUNTS: usize = 16;
    for _ in 0..=MOST_COUNTS {
        match reader.length()? {
            END => return Ok(true),
            SIGNED | UNSIGNED if reader.length()? == 0 => {}
            _ => break,
        }
    }
    Ok(false)
}
