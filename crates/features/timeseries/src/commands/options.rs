//! The options of the commands that create or alter a series.
//!
//! They are split first and validated only when they are applied, because `TS.ADD` ignores them if the series exists.

use command::context::Context;
use resp::Error;
use resp::error::common::SYNTAX;
use structures::number::{parse_f64, parse_i64};

use super::words::{self, Words};
use crate::chunk::{self, Encoding};
use crate::error;
use crate::labels::{Label, Labels};
use crate::sample::DuplicatePolicy;
use crate::samples::Samples;
use crate::series::{Series, Settings};

const KEYWORDS: &[&str] =
    &["RETENTION", "ENCODING", "CHUNK_SIZE", "DUPLICATE_POLICY", "IGNORE", "LABELS", "COMPRESSED", "UNCOMPRESSED"];

/// The argument of each option. One that is missing is empty.
#[derive(Default)]
pub struct Options<'a> {
    retention: Option<&'a [u8]>,
    encoding: Option<&'a [u8]>,
    chunk_size: Option<&'a [u8]>,
    policy: Option<&'a [u8]>,
    ignore: Option<(&'a [u8], &'a [u8])>,
    /// The words after `LABELS`, and the number of pairs.
    labels: Option<(Words<'a>, usize)>,
    /// The command's own option: the index of its argument, and the argument.
    pub own: Option<(usize, &'a [u8])>,
}

impl<'a> Options<'a> {
    /// Reads the arguments from an index on. `own` is one more option that the command has.
    pub fn split(ctx: &Context<'a, '_>, index: usize, own: Option<&str>) -> Result<Self, Error> {
        let (mut options, mut words) = (Options::default(), words::from(ctx, index));
        while let Some(word) = words.next() {
            let at = ctx.args.len() - words.len();
            let mut argument = || words.next().unwrap_or_default();
            match words::keyword(word, KEYWORDS) {
                Some("RETENTION") => options.retention = Some(argument()),
                Some("ENCODING") => options.encoding = Some(argument()),
                Some("CHUNK_SIZE") => options.chunk_size = Some(argument()),
                Some("DUPLICATE_POLICY") => options.policy = Some(argument()),
                Some("IGNORE") => options.ignore = Some((argument(), argument())),
                Some("LABELS") => {
                    // Releases of redis-py send these two options after the labels.
                    let is_label =
                        |name: &&[u8]| *name != b"IGNORE" && (*name != b"ON_DUPLICATE" || own != Some("ON_DUPLICATE"));
                    let (start, mut pairs) = (words.clone(), 0);
                    while words.next_if(is_label).is_some() {
                        // Redis drops a name without a value, so its AOF may have one.
                        pairs += usize::from(words.next().is_some() || !ctx.env.obey);
                    }
                    options.labels = Some((start, pairs));
                }
                // The flag that preceded ENCODING.
                Some(_) => options.encoding = Some(word),
                None if own.is_some_and(|own| words::is(word, own)) => options.own = Some((at, argument())),
                // Redis skips unknown words, so its AOF may have them.
                None if ctx.env.obey => {}
                None => return Err(SYNTAX),
            }
        }
        Ok(options)
    }

    /// An empty series with these options.
    pub fn create(&self) -> Result<Series, Error> {
        Ok(Series::new(self.settings(Settings::default())?, self.labels()?.unwrap_or_default(), Samples::default()))
    }

    /// The settings after these options.
    pub fn settings(&self, mut settings: Settings) -> Result<Settings, Error> {
        if let Some(word) = self.retention {
            settings.retention_ms =
                u64::try_from(parse_i64(word).ok_or(error::RETENTION)?).map_err(|_| error::NEGATIVE_RETENTION)?;
        }
        if let Some(word) = self.chunk_size {
            let size = u32::try_from(parse_i64(word).ok_or(error::CHUNK_SIZE)?).ok();
            settings.chunk_size = size
                .filter(|size| size.is_multiple_of(8) && chunk::SIZES.contains(size))
                .ok_or(error::CHUNK_SIZE_RANGE)?;
        }
        if let Some(word) = self.encoding {
            settings.encoding =
                Encoding::ALL.into_iter().find(|known| words::is(word, known.name())).ok_or(error::ENCODING)?;
        }
        if let Some(word) = self.policy {
            settings.duplicates = Some(DuplicatePolicy::named(word).ok_or(error::POLICY)?);
        }
        if let Some((time, value)) = self.ignore {
            let (time, value) = parse_i64(time).zip(parse_f64(value)).ok_or(error::IGNORE)?;
            if time < 0 || value < 0.0 {
                return Err(error::NEGATIVE_IGNORE);
            }
            (settings.ignore_ms, settings.ignore_value) = (time as u64, value);
        }
        Ok(settings)
    }

    /// The new labels, if `LABELS` was given. A value cannot contain the characters of a filter's list.
    pub fn labels(&self) -> Result<Option<Labels>, Error> {
        let Some((mut words, pairs)) = self.labels.clone() else { return Ok(None) };
        let label = |_| match (words.next().unwrap_or_default(), words.next().unwrap_or_default()) {
            ([], _) | (_, []) => Err(error::LABELS),
            (_, value) if value.iter().any(|byte| b"(),".contains(byte)) => Err(error::LABELS),
            (name, value) => Ok(Label::new(name, value)),
        };
        (0..pairs).map(label).collect::<Result<_, _>>().map(Some)
    }
}
