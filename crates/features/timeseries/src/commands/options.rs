//! The options of the commands that create or alter a series.
//!
//! As in Redis, unknown words are skipped, and options may follow the labels. They are split first and validated only when they are applied, because `TS.ADD` ignores them if the series exists.

use command::context::Context;
use resp::Error;
use structures::number::{parse_f64, parse_i64};

use super::words::{self, Words};
use crate::chunk::{self, Encoding};
use crate::error;
use crate::labels::{Label, Labels};
use crate::sample::DuplicatePolicy;
use crate::samples::Samples;
use crate::series::{Series, Settings};

const KEYWORDS: &[&str] =
    &["RETENTION", "ENCODING", "CHUNK_SIZE", "DUPLICATE_POLICY", "IGNORE", "COMPRESSED", "UNCOMPRESSED"];

/// The argument of each option. One that is missing is empty.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    retention: Option<&'a [u8]>,
    encoding: Option<&'a [u8]>,
    chunk_size: Option<&'a [u8]>,
    policy: Option<&'a [u8]>,
    ignore: Option<(&'a [u8], &'a [u8])>,
    /// The command's own option: the index of its argument, and the argument.
    pub own: Option<(usize, &'a [u8])>,
}

/// The options of a command, with its labels.
#[derive(Default)]
pub struct Arguments<'a> {
    pub options: Options<'a>,
    labels: Option<Vec<(&'a [u8], &'a [u8])>>,
}

impl<'a> Arguments<'a> {
    /// Reads the arguments from an index on. `own` is one more option that the command has.
    pub fn split(ctx: &Context<'a, '_>, index: usize, own: Option<&str>) -> Self {
        let (mut all, mut words) = (Arguments::default(), words::from(ctx, index));
        let mut are_labels_over = false;
        while let Some(word) = words.next() {
            let (mut options, mut rest) = (all.options, words.clone());
            let was_given = options.read(word, own, ctx.args.len() - words.len(), &mut rest);
            let is_valid = || {
                let mut alone = Options::default();
                alone.read(word, own, 0, &mut words.clone());
                alone.are_valid()
            };
            let is_option = match was_given {
                None => false,
                Some(_) if all.labels.is_none() => true,
                // Release 0.4.0 took only these two for options there, and later releases propagate none there.
                Some(was_given) if ctx.env.is_canonical => {
                    are_labels_over |= !was_given && matches!(word, b"IGNORE" | b"ON_DUPLICATE");
                    are_labels_over
                }
                // Clients send options in capitals, so a label may be named `encoding` or `retention`. In an AOF of an earlier
                // release it may even be named `ENCODING`.
                Some(was_given) if word.iter().any(u8::is_ascii_lowercase) => {
                    !was_given && words::keyword(word, &["DUPLICATE_POLICY", "ON_DUPLICATE"]).is_some() && is_valid()
                }
                Some(was_given) => !was_given && (!ctx.env.obey || is_valid()),
            };
            match &mut all.labels {
                _ if is_option => (all.options, words) = (options, rest),
                Some(labels) => labels.extend(words.next().map(|value| (word, value))),
                None => all.labels = words::is(word, "LABELS").then(Vec::new),
            }
        }
        all
    }

    /// The arguments of a `TS.ALTER` with the labels last.
    pub fn canonical(&self) -> Vec<&'a [u8]> {
        let Options { retention, chunk_size, policy, ignore, .. } = self.options;
        let named = [(&b"RETENTION"[..], retention), (b"CHUNK_SIZE", chunk_size), (b"DUPLICATE_POLICY", policy)];
        let mut words = Vec::from_iter(named.into_iter().filter_map(|(name, value)| Some([name, value?])).flatten());
        words.extend(ignore.into_iter().flat_map(|(time, value)| [b"IGNORE", time, value]));
        if let Some(labels) = &self.labels {
            words.push(b"LABELS");
            words.extend(labels.iter().flat_map(|(name, value)| [*name, *value]));
        }
        words
    }

    /// An empty series with these options.
    pub fn create(&self, defaults: Settings) -> Result<Series, Error> {
        let settings = self.options.settings(defaults)?;
        Ok(Series::new(settings, self.labels()?.unwrap_or_default(), Samples::default()))
    }

    /// The new labels, if `LABELS` was given. A value cannot contain the characters of a filter's list.
    pub fn labels(&self) -> Result<Option<Labels>, Error> {
        let label = |pair: &(&[u8], &[u8])| match *pair {
            ([], _) | (_, []) => Err(error::LABELS),
            (_, value) if value.iter().any(|byte| b"(),".contains(byte)) => Err(error::LABELS),
            (name, value) => Ok(Label::new(name, value)),
        };
        self.labels.as_ref().map(|pairs| pairs.iter().map(label).collect()).transpose()
    }
}

impl<'a> Options<'a> {
    /// Reads the option that `word` begins, whose arguments start at the index `at`. Returns whether it was given before, or `None`
    /// if the word is no option.
    fn read(&mut self, word: &'a [u8], own: Option<&str>, at: usize, words: &mut Words<'a>) -> Option<bool> {
        let mut argument = || words.next().unwrap_or_default();
        Some(match words::keyword(word, KEYWORDS) {
            Some("RETENTION") => self.retention.replace(argument()).is_some(),
            Some("ENCODING") => self.encoding.replace(argument()).is_some(),
            Some("CHUNK_SIZE") => self.chunk_size.replace(argument()).is_some(),
            Some("DUPLICATE_POLICY") => self.policy.replace(argument()).is_some(),
            Some("IGNORE") => self.ignore.replace((argument(), argument())).is_some(),
            // The flag that preceded ENCODING.
            Some(_) => self.encoding.replace(word).is_some(),
            None if words::is(word, own?) => self.own.replace((at, argument())).is_some(),
            None => return None,
        })
    }

    fn are_valid(&self) -> bool {
        let is_own = |word| DuplicatePolicy::named(word).is_some() || words::natural(word).is_some();
        self.settings(Settings::default()).is_ok() && self.own.is_none_or(|(_, word)| is_own(word))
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
}
