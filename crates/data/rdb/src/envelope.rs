//! Valkey's envelope around a compressed snapshot or replication stream.
//!
//! ```text
//!   "VCS"  version: 1  codec: 1 LZ4, 2 zstd  0  payload: 1 snapshot, 2 commands   frame  frame …
//! ```
//!
//! The frames are the standard ones of the two codecs. An LZ4 block is verified before it is returned, if it has a checksum. zstd
//! has a checksum only at the end of a frame. Apart from its unread input, a [`Decompressor`] needs at most about 16 MB.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, BufRead};

use lz4_flex::frame::FrameDecoder;
use zstd::stream::raw::{DParameter, Decoder as ZstdDecoder, InBuffer, Operation, OutBuffer};

use crate::Damage;

/// The first bytes of an envelope.
pub const MAGIC: &[u8] = b"VCS";
const LEN: usize = 7;

/// This many bytes of a snapshot file contain its first auxiliary fields. A compressed file needs a whole block for them.
pub const HEAD: usize = 256 << 10;

/// [`Decompressor::read`] stops after about this much output.
const PIECE: usize = 1 << 20;

/// A window of 8 MB, which is enough for zstd's levels up to 19.
const MAX_WINDOW_LOG: u32 = 23;
const ZSTD_BLOCK: usize = 128 << 10;
const ZSTD_HAS_CHECKSUM: u8 = 1 << 2;

const LZ4_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
const LZ4_HAS_DICTIONARY: u8 = 1;
const LZ4_HAS_CHECKSUM: u8 = 1 << 2;
const LZ4_HAS_SIZE: u8 = 1 << 3;
const LZ4_HAS_BLOCK_CHECKSUMS: u8 = 1 << 4;

/// A compression algorithm. The greater one compresses better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Codec {
    Lz4 = 1,
    Zstd = 2,
}

/// What an envelope contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    Snapshot = 1,
    Commands = 2,
}

impl Codec {
    /// Its name in directives, capabilities and `INFO`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// The bytes before the first frame.
    pub fn envelope(self, payload: Payload) -> [u8; LEN] {
        [MAGIC[0], MAGIC[1], MAGIC[2], 1, self as u8, 0, payload as u8]
    }
}

/// Decompresses input that comes in chunks of any size. Input without an envelope is passed through.
pub struct Decompressor {
    payload: Payload,
    /// It has been read up to `at`.
    input: Vec<u8>,
    at: usize,
    format: Format,
    is_in_frame: bool,
    has_checksum: bool,
}

enum Format {
    Undecided,
    Plain,
    Lz4(Box<Lz4>),
    /// `has_output`: the last call has filled its buffer.
    Zstd {
        decoder: ZstdDecoder<'static>,
        has_output: bool,
    },
}

/// The library's decoder cannot resume within a block, so it gets only whole ones.
struct Lz4 {
    decoder: FrameDecoder<VecDeque<u8>>,
    /// The flags and the largest block of the current frame.
    frame: Option<(u8, usize)>,
}

impl Decompressor {
    /// A decompressor for an input of this kind.
    pub fn new(payload: Payload) -> Self {
        Self { payload, input: Vec::new(), at: 0, format: Format::Undecided, is_in_frame: false, has_checksum: false }
    }

    /// Appends a chunk to the input.
    pub fn feed(&mut self, chunk: &[u8]) {
        if self.at * 2 >= self.input.len() {
            self.input.drain(..std::mem::take(&mut self.at));
        }
        self.input.extend_from_slice(chunk);
    }

    /// Appends the next piece of output, at most up to the end of a frame. Returns false if that needs more input.
    pub fn read(&mut self, out: &mut Vec<u8>) -> Result<bool, Damage> {
        let (start, mut has_advanced) = (out.len(), false);
        while out.len() - start < PIECE && self.step(out)? {
            has_advanced = true;
            if !self.is_in_frame {
                break;
            }
        }
        Ok(has_advanced)
    }

    /// The codec, once an envelope has been read.
    pub fn codec(&self) -> Option<Codec> {
        match self.format {
            Format::Undecided | Format::Plain => None,
            Format::Lz4(_) => Some(Codec::Lz4),
            Format::Zstd { .. } => Some(Codec::Zstd),
        }
    }

    /// Whether the input is known to have no envelope.
    pub fn is_plain(&self) -> bool {
        matches!(self.format, Format::Plain)
    }

    /// Whether the current frame has yet to end.
    pub fn is_in_frame(&self) -> bool {
        self.is_in_frame
    }

    /// Whether the first frame has a checksum of its blocks or its content.
    pub fn has_checksum(&self) -> bool {
        self.has_checksum
    }

    /// The input that has not been read.
    pub fn rest(&self) -> &[u8] {
        &self.input[self.at..]
    }

    fn step(&mut self, out: &mut Vec<u8>) -> Result<bool, Damage> {
        let (input, before) = (&self.input[self.at..], out.len());
        let used = match &mut self.format {
            Format::Undecided => return self.open(),
            Format::Plain => {
                out.extend_from_slice(input);
                input.len()
            }
            Format::Lz4(lz4) => {
                let Some(used) = lz4.step(input, out).map_err(invalid)? else { return Ok(false) };
                self.is_in_frame = lz4.frame.is_some();
                used
            }
            // zstd fails after several calls without progress.
            Format::Zstd { has_output: false, .. } if input.is_empty() => 0,
            Format::Zstd { decoder, has_output } => {
                out.reserve(ZSTD_BLOCK);
                let mut input = InBuffer::around(input);
                let hint = decoder.run(&mut input, &mut OutBuffer::around_pos(&mut *out, before)).map_err(invalid)?;
                self.is_in_frame = hint != 0;
                *has_output = self.is_in_frame && out.len() == out.capacity();
                input.pos()
            }
        };
        self.at += used;
        Ok(used > 0 || out.len() > before)
    }

    /// Decides on the format, if enough of the input is there.
    fn open(&mut self) -> Result<bool, Damage> {
        if self.input.iter().zip(MAGIC).any(|(byte, wanted)| byte != wanted) {
            self.format = Format::Plain;
            return Ok(true);
        }
        let Some(&envelope) = self.input.first_chunk::<LEN>() else { return Ok(false) };
        let is_lz4 = envelope == Codec::Lz4.envelope(self.payload);
        if !is_lz4 && envelope != Codec::Zstd.envelope(self.payload) {
            let [.., version, codec, _, payload] = envelope;
            return Err(Damage::Envelope { version, codec, payload });
        }
        // In both codecs, a frame's flags follow its magic number.
        let Some(&flags) = self.input.get(LEN + 4) else { return Ok(false) };
        let checksums = if is_lz4 { LZ4_HAS_CHECKSUM | LZ4_HAS_BLOCK_CHECKSUMS } else { ZSTD_HAS_CHECKSUM };
        self.has_checksum = flags & checksums != 0;
        self.format = if is_lz4 {
            Format::Lz4(Box::new(Lz4 { decoder: FrameDecoder::new(VecDeque::new()), frame: None }))
        } else {
            let mut decoder = ZstdDecoder::new().map_err(invalid)?;
            decoder.set_parameter(DParameter::WindowLogMax(MAX_WINDOW_LOG)).map_err(invalid)?;
            Format::Zstd { decoder, has_output: false }
        };
        (self.at, self.is_in_frame) = (LEN, true);
        Ok(true)
    }
}

impl fmt::Debug for Decompressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Decompressor")
    }
}

impl Lz4 {
    /// Reads a frame's header, a block or the frame's end, and returns its length. `None` if it is incomplete.
    fn step(&mut self, input: &[u8], out: &mut Vec<u8>) -> io::Result<Option<usize>> {
        let Some(&word) = input.first_chunk::<4>() else { return Ok(None) };
        let field = |flags: u8, flag: u8, len: usize| if flags & flag == 0 { 0 } else { len };
        let (len, frame) = match (self.frame, u32::from_le_bytes(word)) {
            (None, _) if word != LZ4_MAGIC => return Err(io::Error::other("no LZ4 frame")),
            (None, _) => {
                let Some(&[flags, sizes]) = input.get(4..6) else { return Ok(None) };
                let len = 7 + field(flags, LZ4_HAS_SIZE, 8) + field(flags, LZ4_HAS_DICTIONARY, 4);
                (len, Some((flags, 256 << (2 * ((sizes >> 4) & 7)))))
            }
            (Some((flags, _)), 0) => (4 + field(flags, LZ4_HAS_CHECKSUM, 4), None),
            // The highest bit marks a block that is stored as it is.
            (Some((flags, largest)), size) => match (size & (u32::MAX >> 1)) as usize {
                size if size > largest => return Err(io::Error::other("LZ4 block too large")),
                size => (4 + size + field(flags, LZ4_HAS_BLOCK_CHECKSUMS, 4), self.frame),
            },
        };
        let Some(part) = input.get(..len) else { return Ok(None) };
        self.decoder.get_mut().extend(part);
        // The library reads a header together with what follows it.
        if std::mem::replace(&mut self.frame, frame).is_some() {
            let block = self.decoder.fill_buf()?;
            out.extend_from_slice(block);
            let len = block.len();
            self.decoder.consume(len);
        }
        Ok(Some(len))
    }
}

fn invalid(error: io::Error) -> Damage {
    Damage::Frame(error.to_string().into())
}
