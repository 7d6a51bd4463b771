//! `repl-compression`, as Valkey 9.2 negotiates it.
//!
//! A replica declares each codec that it accepts with `REPLCONF capa`, and the primary takes the best that its own setting allows.
//! No reply says which: a snapshot and the stream each begin with an [envelope](rdb::envelope), or are plain. Offsets and limits
//! count the plain bytes, except `replica-full-sync-buffer-limit`. Each connection starts a new frame.
//!
//! A stream is flushed after each batch, and its history is kept. LZ4 has a checksum for each block, so nothing damaged is applied.
//! zstd has one only at the end of a frame. Between Rubellite servers its output therefore goes through LZ4 as well:
//!
//! ```text
//!   envelope  LZ4 frame [ envelope  zstd frames [ commands ] ]        8 more bytes for each batch
//! ```

use std::io::{self, Write};

use config::Config;
use config::directives::replication::ReplCompression;
use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use rdb::Damage;
use rdb::envelope::{Codec, Decompressor, Payload};

/// The `REPLCONF capa` of a replica that reads zstd inside LZ4.
const NESTED: &str = "zstd-in-lz4";

/// The fastest level that still codes entropy.
const ZSTD_LEVEL: i32 = 1;

/// A zstd frame of the stream ends after this many bytes, so that its checksum is verified.
const ZSTD_FRAME: usize = 1 << 20;

/// The best codec that this server may use.
pub(crate) fn allowed(config: &Config) -> Option<Codec> {
    match config.replication.repl_compression {
        ReplCompression::No => None,
        ReplCompression::Yes | ReplCompression::Lz4 => Some(Codec::Lz4),
        ReplCompression::Zstd => Some(Codec::Zstd),
    }
}

/// The capabilities of a replica that allows this codec.
pub(crate) fn capabilities(allowed: Option<Codec>) -> Vec<&'static str> {
    match allowed {
        None => Vec::new(),
        Some(Codec::Lz4) => vec![Codec::Lz4.name()],
        Some(Codec::Zstd) => vec![Codec::Zstd.name(), Codec::Lz4.name(), NESTED],
    }
}

/// The codecs that a replica has declared.
#[derive(Clone, Copy, Debug, Default)]
pub struct Accepted {
    lz4: bool,
    zstd: bool,
    nested: bool,
}

impl Accepted {
    pub(crate) fn declare(&mut self, capability: &[u8]) {
        self.lz4 |= capability == Codec::Lz4.name().as_bytes();
        self.zstd |= capability == Codec::Zstd.name().as_bytes();
        self.nested |= capability == NESTED.as_bytes();
    }

    /// The codec that its link is to have.
    pub(crate) fn best(self, config: &Config) -> Option<Codec> {
        let codecs = [(Codec::Zstd, self.zstd), (Codec::Lz4, self.lz4)];
        codecs
            .into_iter()
            .find_map(|(codec, is_accepted)| (is_accepted && Some(codec) <= allowed(config)).then_some(codec))
    }
}

/// Compresses a snapshot or the stream for one replica.
pub(crate) struct Compressor {
    codec: Codec,
    payload: Payload,
    /// Empty once it has been written.
    envelope: Vec<u8>,
    frame: Option<Frame>,
    /// The plain bytes in the frame.
    frame_len: usize,
    outer: Option<Box<Compressor>>,
}

enum Frame {
    Lz4(Box<FrameEncoder<Vec<u8>>>),
    Zstd(Box<zstd::Encoder<'static, Vec<u8>>>),
}

impl Compressor {
    pub fn new(codec: Codec, payload: Payload, accepted: Accepted) -> Self {
        // A snapshot is not used before its end.
        let is_nested = codec == Codec::Zstd && payload == Payload::Commands && accepted.nested;
        let outer = is_nested.then(|| Box::new(Compressor::new(Codec::Lz4, payload, accepted)));
        Compressor { codec, payload, envelope: codec.envelope(payload).to_vec(), frame: None, frame_len: 0, outer }
    }

    /// The bytes from which the replica gets all of these pieces. Without pieces, the end of the frame.
    pub fn compress(&mut self, pieces: &[impl AsRef<[u8]>]) -> io::Result<Vec<u8>> {
        let mut frame =
            self.frame.take().map_or_else(|| Frame::begin(self.codec, std::mem::take(&mut self.envelope)), Ok)?;
        for piece in pieces {
            self.frame_len += piece.as_ref().len();
            frame.writer().write_all(piece.as_ref())?;
        }
        let is_full = self.codec == Codec::Zstd && self.payload == Payload::Commands && self.frame_len >= ZSTD_FRAME;
        let out = if pieces.is_empty() || is_full {
            self.frame_len = 0;
            frame.finish()?
        } else {
            self.frame.insert(frame).flush()?
        };
        match &mut self.outer {
            Some(outer) => outer.compress(&[out]),
            None => Ok(out),
        }
    }
}

impl Frame {
    /// A frame that follows the bytes of `out`.
    fn begin(codec: Codec, out: Vec<u8>) -> io::Result<Self> {
        Ok(match codec {
            Codec::Lz4 => {
                let info = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Linked);
                Frame::Lz4(Box::new(FrameEncoder::with_frame_info(info.block_checksums(true), out)))
            }
            Codec::Zstd => {
                let mut encoder = zstd::Encoder::new(out, ZSTD_LEVEL)?;
                encoder.include_checksum(true)?;
                Frame::Zstd(Box::new(encoder))
            }
        })
    }

    fn writer(&mut self) -> &mut dyn Write {
        match self {
            Frame::Lz4(encoder) => encoder,
            Frame::Zstd(encoder) => encoder,
        }
    }

    /// Ends the block, and takes the output.
    fn flush(&mut self) -> io::Result<Vec<u8>> {
        self.writer().flush()?;
        Ok(std::mem::take(match self {
            Frame::Lz4(encoder) => encoder.get_mut(),
            Frame::Zstd(encoder) => encoder.get_mut(),
        }))
    }

    fn finish(self) -> io::Result<Vec<u8>> {
        match self {
            Frame::Lz4(encoder) => Ok(encoder.finish()?),
            Frame::Zstd(encoder) => encoder.finish(),
        }
    }
}

/// Decompresses the stream of a primary, in whichever form that has chosen.
pub struct StreamDecompressor {
    outer: Decompressor,
    inner: Decompressor,
}

impl Default for StreamDecompressor {
    fn default() -> Self {
        Self { outer: Decompressor::new(Payload::Commands), inner: Decompressor::new(Payload::Commands) }
    }
}

impl StreamDecompressor {
    /// Appends bytes of the connection to the input.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.outer.feed(bytes);
    }

    /// The next piece of the stream, of at most a few megabytes. `None` if that needs more input.
    pub fn read(&mut self) -> Result<Option<Vec<u8>>, Damage> {
        let mut piece = Vec::new();
        while piece.is_empty() {
            if self.inner.read(&mut piece)? {
                continue;
            }
            if !self.outer.read(&mut piece)? {
                return Ok(None);
            }
            if !self.inner.is_plain() {
                self.inner.feed(&std::mem::take(&mut piece));
            }
        }
        Ok(Some(piece))
    }

    /// Whether the primary has chosen not to compress.
    pub(crate) fn is_plain(&self) -> bool {
        self.outer.is_plain()
    }

    /// Whether bytes are returned before their checksum has arrived.
    pub(crate) fn is_unverified(&self) -> bool {
        self.outer.codec() == Some(Codec::Zstd)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepted(capabilities: &[&str]) -> Accepted {
        let mut accepted = Accepted::default();
        capabilities.iter().for_each(|word| accepted.declare(word.as_bytes()));
        accepted
    }

    fn command(number: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        resp::encode::command(&mut bytes, &["HSET", &format!("session:{number:016x}"), "last_seen", "1700000000"]);
        bytes
    }

    /// Returns false at damage.
    fn receive(decompressor: &mut StreamDecompressor, bytes: &[u8], stream: &mut Vec<u8>) -> bool {
        decompressor.feed(bytes);
        loop {
            match decompressor.read() {
                Ok(Some(piece)) => stream.extend(piece),
                other => return other.is_ok(),
            }
        }
    }

    #[test]
    fn a_link_has_the_weaker_setting_of_its_ends() {
        use ReplCompression::{Lz4, No, Yes, Zstd};
        let config = |setting| {
            let mut config = Config::default();
            config.replication.repl_compression = setting;
            config
        };
        for (one, other, codec) in [
            (No, Zstd, None),
            (Yes, Yes, Some(Codec::Lz4)),
            (Lz4, Zstd, Some(Codec::Lz4)),
            (Zstd, Zstd, Some(Codec::Zstd)),
        ] {
            for (primary, replica) in [(one, other), (other, one)] {
                assert_eq!(accepted(&capabilities(allowed(&config(replica)))).best(&config(primary)), codec);
            }
        }
        assert_eq!(accepted(&["zstd"]).best(&config(Lz4)), None);
    }

    #[test]
    fn each_batch_arrives_whole_and_small_ones_shrink() {
        for (codec, capabilities) in [(Codec::Lz4, &[][..]), (Codec::Zstd, &[]), (Codec::Zstd, &[NESTED])] {
            let mut compressor = Compressor::new(codec, Payload::Commands, accepted(capabilities));
            let (mut decompressor, mut sent) = (StreamDecompressor::default(), 0);
            // The long batch ends a zstd frame.
            let long = command(0).repeat(2 * ZSTD_FRAME / command(0).len());
            for (number, batch) in (0..500).map(command).chain([long]).chain((0..20).map(command)).enumerate() {
                let (bytes, mut stream) = (compressor.compress(&[&batch]).unwrap(), Vec::new());
                let chunk = if number % 2 == 1 { 1 } else { bytes.len() };
                assert!(bytes.chunks(chunk).all(|chunk| receive(&mut decompressor, chunk, &mut stream)));
                assert!(stream == batch, "{codec:?} {number}");
                sent += if number < 500 { bytes.len() } else { 0 };
            }
            assert!(sent < 500 * command(0).len() / 2, "{codec:?}: {sent}");
            assert_eq!(decompressor.is_unverified(), codec == Codec::Zstd && capabilities.is_empty());
        }
    }

    #[test]
    fn no_damaged_byte_is_returned_between_rubellite_servers() {
        for codec in [Codec::Lz4, Codec::Zstd] {
            let mut compressor = Compressor::new(codec, Payload::Commands, accepted(&capabilities(Some(codec))));
            let plain = Vec::from_iter((0..3).flat_map(command));
            let bytes = Vec::from_iter((0..3).flat_map(|number| compressor.compress(&[command(number)]).unwrap()));
            for at in rdb::envelope::MAGIC.len()..bytes.len() {
                let (mut changed, mut stream, mut decompressor) = (bytes.clone(), Vec::new(), Default::default());
                changed[at] ^= 4;
                let _ = changed.chunks(16).all(|chunk| receive(&mut decompressor, chunk, &mut stream));
                assert!(plain.starts_with(&stream) && stream.len() < plain.len(), "{codec:?} at {at}");
            }
        }
    }

    #[test]
    fn a_plain_stream_is_passed_through() {
        let (mut decompressor, mut stream) = (StreamDecompressor::default(), Vec::new());
        assert!(command(1).chunks(1).all(|chunk| receive(&mut decompressor, chunk, &mut stream)));
        assert!(stream == command(1) && decompressor.is_plain());
    }
}
