//! Reading a file from chunks of any size.
//!
//! ```text
//!   feed(chunk) ─► [ ...read | unread ..........| ] ─► next() ─► Some(event)
//!                            ▲ one element, or one string, at the least      None: feed more, or finish()
//! ```
//!
//! The decoder is a machine that does one small step at a time: an opcode with what belongs to it, a key with its string, or one
//! element of a collection. A step that finds the input cut off changes nothing and is done again when more has come; it
//! says how much it needs, so a string of a gigabyte is not tried again with each chunk. So what is kept unread is one element
//! at most; a collection grows in a value of its own, element by element.
//!
//! Strings are lent from the input where they stand there as they are: a string costs no allocation here. The checksum is
//! computed over long runs of what was read, not step by step.
//!
//! A compressed file is decompressed a piece at a time, when a step needs more. Its offsets are those of the decompressed bytes.
//!
//! Costs: one copy of the input (in [`Decoder::feed`]), one pass of CRC64, the building of the values.

mod build;
mod inline;
mod run;
mod short;
mod step;

use std::sync::Arc;

use structures::crc64::crc64;
use value::stream::Producers;
use value::{Limits, Value};

use crate::envelope::Decompressor;
use crate::read::{Halt, Reader};
use crate::{Acceptance, Bounds, Content, Damage, Error, Event, Header, Kind, Record, Refusal, Summed, producers};

pub(crate) use build::template::Templates;
pub(crate) use build::{Begun, Build, Dialect, Done, array};
pub use run::{Run, Slice};
use step::{State, Token};

/// What a step may need beside its longest string.
const STEP_OVERHEAD: usize = 1 << 20;

/// What is done while a file is read; the checking program tells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doing {
    Start,
    ReadType,
    ReadExpire,
    ReadKey,
    ReadValue,
    CheckSum,
    ReadLength,
    ReadAux,
    ReadModuleAux,
    ReadFunctions,
}

impl Doing {
    /// The words of the checking program.
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::ReadType => "read-type",
            Self::ReadExpire => "read-expire",
            Self::ReadKey => "read-key",
            Self::ReadValue => "read-object-value",
            Self::CheckSum => "check-sum",
            Self::ReadLength => "read-len",
            Self::ReadAux => "read-aux",
            Self::ReadModuleAux => "read-module-aux",
            Self::ReadFunctions => "read-functions",
        }
    }
}

/// How to read.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Which encoding values get.
    pub limits: Limits,
    /// `rdb-version-check`.
    pub acceptance: Acceptance,
    /// `rdbchecksum`: whether the checksum is computed and compared.
    pub checksum: bool,
    /// Whether the data of modules are passed over and reported, as
    /// [`Content::Skipped`] and [`Event::ModuleAux`], instead of being damage.
    pub skip: bool,
    /// How far compressed data may expand.
    pub bounds: Bounds,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            acceptance: Acceptance::Strict,
            checksum: true,
            skip: false,
            bounds: Bounds::DEFAULT,
        }
    }
}

/// What stands before a key.
#[derive(Clone, Copy, Debug, Default)]
struct Attributes {
    expire: Option<i64>,
    idle: Option<u64>,
    freq: Option<u8>,
}

/// Makes room for `more` bytes, and for as many again as are there, but not beyond `needed`, where the next step gets further.
fn grow(buffer: &mut Vec<u8>, more: usize, needed: usize) {
    let len = buffer.len();
    if buffer.capacity() - len < more && needed > len + more {
        buffer.reserve_exact((needed - len).min(len + more));
    }
}

/// Reads a file that comes in chunks; see the module's page.
#[derive(Debug)]
pub struct Decoder {
    options: Options,
    /// What was fed and not yet let go: read up to `at`, summed up to `summed`.
    buffer: Vec<u8>,
    at: usize,
    summed: usize,
    sum: u64,
    /// Bytes let go before the buffer.
    base: u64,
    /// How long the buffer must be for the next step to get further.
    needed: usize,
    /// Bytes that are known to come, beyond what was fed.
    expected: usize,
    finished: bool,
    /// Up to this offset, the records are known to be too few for a [`Run`].
    short_run_end: u64,
    header: Option<Header>,
    state: State,
    doing: Doing,
    kind: Option<Kind>,
    /// `first` is the key of what is being read, or was found damaged.
    named: bool,
    attributes: Attributes,
    /// A key, name or code that does not stand in the input as it is, or that must outlive it.
    first: Vec<u8>,
    /// A value of such kind.
    second: Vec<u8>,
    slots: Vec<(u16, u16)>,
    /// What the next stream remembers of its producers.
    note: Option<Arc<Producers>>,
    templates: Arc<Templates>,
    /// The input of a compressed file goes through this.
    decompressor: Option<Box<Decompressor>>,
}

impl Decoder {
    /// A decoder at the beginning of a file.
    pub fn new(options: Options) -> Self {
        Self {
            options,
            buffer: Vec::new(),
            at: 0,
            summed: 0,
            sum: 0,
            base: 0,
            needed: Header::LEN,
            expected: 0,
            finished: false,
            short_run_end: 0,
            header: None,
            state: State::Start,
            doing: Doing::Start,
            kind: None,
            named: false,
            attributes: Attributes::default(),
            first: Vec::new(),
            second: Vec::new(),
            slots: Vec::new(),
            note: None,
            templates: Arc::default(),
            decompressor: None,
        }
    }

    /// Says how long the input is. A string that is announced to be no longer gets its memory at once, in one piece.
    pub fn expect(&mut self, bytes: u64) {
        self.expected = usize::try_from(bytes).unwrap_or(usize::MAX);
    }

    /// Appends a chunk to the input.
    pub fn feed(&mut self, chunk: &[u8]) {
        if let Some(decompressor) = &mut self.decompressor {
            return decompressor.feed(chunk);
        }
        self.let_go();
        self.expected = self.expected.saturating_sub(chunk.len());
        grow(&mut self.buffer, chunk.len(), self.needed);
        self.buffer.extend_from_slice(chunk);
    }

    /// Says that there is no more input: what is cut off from now on is damage.
    pub fn finish(&mut self) {
        self.finished = true;
        self.needed = 0;
    }

    /// The bytes of the file that were read.
    pub fn offset(&self) -> u64 {
        self.base + self.at as u64
    }

    /// How many bytes must at least be fed before [`Decoder::next`] can get further; 0 at the end of the file. Whoever reads from a
    /// pipe reads no more than this where he must not read beyond the file.
    pub fn wanted(&self) -> usize {
        match self.state {
            State::Done => 0,
            _ if self.decompressor.is_some() => 1,
            _ => self.needed.saturating_sub(self.buffer.len()).max(1),
        }
    }

    /// Whether the end of the file was reached.
    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Done)
    }

    /// What was fed and not read: what follows the file, once the end was reached.
    pub fn rest(&self) -> &[u8] {
        self.decompressor.as_deref().map_or(&self.buffer[self.at..], Decompressor::rest)
    }

    /// The header, once it was read, whether it is accepted or not.
    pub fn header(&self) -> Option<Header> {
        self.header
    }

    /// What is being read.
    pub fn doing(&self) -> Doing {
        self.doing
    }

    /// The type of the key that is being read, if it is one.
    pub fn kind(&self) -> Option<Kind> {
        self.kind
    }

    /// The key whose value is being read, or was found damaged, as far as it is known.
    pub fn key(&self) -> Option<&[u8]> {
        self.named.then_some(&self.first)
    }

    /// An error of this file as people should read it.
    pub fn refusal(&self, error: Error) -> Refusal {
        let (key, version) = (self.key().map(<[u8]>::to_vec), self.header.map(|header| header.version));
        Refusal { error, key, version, has_wrong_checksum: false }
    }

    /// The next event; `None` when more input is needed, or the end has been given:
    ///
    /// ```
    /// # let mut chunks = [&b"REDIS0011"[..], b"\xff\0\0\0\0\0\0\0\0"].into_iter();
    /// # let mut decoder = rdb::Decoder::new(rdb::decode::Options::default());
    /// loop {
    ///     let Some(event) = decoder.next()? else {
    ///         if decoder.is_done() {
    ///             break;
    ///         }
    ///         match chunks.next() {
    ///             Some(chunk) => decoder.feed(chunk),
    ///             None => decoder.finish(),
    ///         }
    ///         continue;
    ///     };
    ///     // … use the event
    /// #   let _ = event;
    /// }
    /// # Ok::<(), rdb::Error>(())
    /// ```
    #[allow(clippy::should_implement_trait)]
    pub fn next(&mut self) -> Result<Option<Event<'_>>, Error> {
        if self.buffer.len() < self.needed && !self.decompress()? {
            return Ok(None);
        }
        let token = loop {
            match self.step() {
                Ok(Some(token)) => break token,
                Ok(None) => {}
                Err(Halt::More(needed)) => {
                    self.needed = needed;
                    if self.decompress()? {
                        continue;
                    }
                    if !self.finished {
                        return Ok(None);
                    }
                    self.needed = 0;
                    return Err(Error { offset: self.base + self.buffer.len() as u64, damage: Damage::Truncated });
                }
                Err(Halt::Damage(damage)) => {
                    return Err(Error { offset: self.base + self.at as u64, damage });
                }
            }
            if matches!(self.state, State::Done) {
                return Ok(None);
            }
        };
        self.needed = 0;
        Ok(Some(self.event(token)))
    }

    /// Decompresses more of a compressed file. Returns false if there is no more so far.
    fn decompress(&mut self) -> Result<bool, Error> {
        if self.decompressor.is_some() {
            self.let_go();
        }
        let offset = self.offset();
        let Some(decompressor) = &mut self.decompressor else { return Ok(false) };
        let announced = match &self.state {
            State::Long { left, text } => left.saturating_add(text.len()),
            _ => self.needed.saturating_sub(self.at + STEP_OVERHEAD),
        };
        if announced > self.options.bounds.max_string {
            return Err(Error { offset, damage: Damage::TooLarge });
        }
        decompressor.read(&mut self.buffer).map_err(|damage| Error { offset, damage })
    }

    /// Whether a record comes next, and nothing that belongs to it has been read.
    #[inline]
    fn is_between_records(&self) -> bool {
        matches!(self.state, State::Body)
            && matches!(self.attributes, Attributes { expire: None, idle: None, freq: None })
            && self.note.is_none()
    }

    /// Lends what a token names.
    fn event(&mut self, token: Token) -> Event<'_> {
        let Attributes { expire, idle, freq } = self.attributes;
        let mut note = None;
        if matches!(token, Token::String { .. } | Token::Integer { .. } | Token::Collection { .. }) {
            self.attributes = Attributes::default();
            self.kind = None;
            note = self.note.take();
        }
        let (buffer, first, second) = (&self.buffer, &self.first, &self.second);
        match token {
            Token::Header(header) => Event::Header(header),
            Token::Aux { name, value } => {
                let (name, value) = (name.lend(buffer, first), value.lend(buffer, second));
                if name == producers::NOTE {
                    self.note = producers::read(value).map(Arc::new);
                }
                Event::Aux { name, value }
            }
            Token::SelectDb(db) => Event::SelectDb(db),
            Token::Resize { keys, expires } => Event::Resize { keys, expires },
            Token::SlotInfo { slot, keys, expires } => Event::SlotInfo { slot, keys, expires },
            Token::SlotImport => Event::SlotImport { name: first, slots: &self.slots },
            Token::Function(code) => Event::Function(code.lend(buffer, first)),
            Token::AuxRecord(record) => Event::AuxRecord(record),
            Token::Command(words) => Event::Command(words.into_iter().map(|word| &buffer[word]).collect()),
            Token::ModuleAux { module, is_empty } => Event::ModuleAux { module, is_empty },
            Token::String { key, value } => {
                let value = value.lend(buffer, second);
                let content = structures::number::parse_i64(value).map_or(Content::Bytes(value), Content::Int);
                Event::Key(Record { key: key.lend(buffer, first), kind: Kind::STRING, content, expire, idle, freq })
            }
            Token::Integer { key, value } => Event::Key(Record {
                key: key.lend(buffer, first),
                kind: Kind::STRING,
                content: Content::Int(value),
                expire,
                idle,
                freq,
            }),
            Token::Collection { kind, mut content } => {
                if let Done::Value(Value::Stream(stream)) = &mut content
                    && note.is_some()
                {
                    stream.producers = note;
                }
                Event::Key(Record { key: first, kind, content: content.into(), expire, idle, freq })
            }
            Token::Eof(summed) => Event::Eof(summed),
        }
    }

    /// Sums what was read and was not summed yet.
    fn sum_up(&mut self) {
        if self.options.checksum {
            self.sum = crc64(self.sum, &self.buffer[self.summed..self.at]);
        }
        self.summed = self.at;
    }

    /// Lets go of what was read, if that is most of the buffer, so that each byte is moved once at most on average.
    fn let_go(&mut self) {
        if self.at * 2 < self.buffer.len() {
            return;
        }
        self.sum_up();
        self.buffer.copy_within(self.at.., 0);
        self.buffer.truncate(self.buffer.len() - self.at);
        self.base += self.at as u64;
        self.needed = self.needed.saturating_sub(self.at);
        (self.at, self.summed) = (0, 0);
        // A buffer that one huge string has made huge does not stay so.
        if self.buffer.capacity() > 1 << 22 && self.buffer.len() < 1 << 16 {
            self.buffer.shrink_to(1 << 16);
        }
    }

    /// The end of the file: compares the checksum, if the version has one.
    fn end(&mut self, after_mark: usize) -> Result<Token, Halt> {
        let has_sum = self.header.is_some_and(|header| header.version.0 >= 5);
        let mut reader = Reader::new(&self.buffer, after_mark);
        self.doing = Doing::CheckSum;
        let stored = if has_sum { reader.u64_le()? } else { 0 };
        let end = reader.at();
        match &self.decompressor {
            Some(_) if end < self.buffer.len() => return Err(Damage::Trailing.into()),
            // The frame's checksum is yet to come.
            Some(decompressor) if decompressor.is_in_frame() => return Err(Halt::More(end + 1)),
            _ => {}
        }
        self.at = after_mark;
        self.sum_up();
        let summed = if !has_sum {
            Summed::TooOld
        } else if !self.options.checksum {
            Summed::Ignored
        } else if stored == 0 && self.decompressor.as_ref().is_some_and(|it| it.has_checksum()) {
            Summed::Compressed
        } else if stored == 0 {
            Summed::Absent
        } else if stored == self.sum {
            Summed::Good
        } else {
            return Err(Damage::Checksum { computed: self.sum, stored }.into());
        };
        (self.at, self.summed) = (end, end);
        self.state = State::Done;
        Ok(Token::Eof(summed))
    }
}
