//! The packed form of keys, members, fields and short values.
//!
//! Question: most names are an ID with some fixed text around it, such as `player:48213` or `session:<32 hex digits>`. How are
//! they stored in a third of their length, so that any bytes come back exactly?
//!
//! A text is split into a *template* (its prefix and suffix) and a binary ID (`id`). The first byte of an item gives its form:
//!
//! ```text
//!   00..7f  text of that length              ea  template, ID           a template: length │ prefix length │ prefix │ suffix
//!   80..d7  ID                               eb  varint, text
//!   d8..e7  ID, with template 0..15 (leaf)   ec  address, length (leaf)
//!   e8..e9  ID                               f0..ff  ID
//! ```
//!
//! A template pays when items share it, which a [leaf](crate::leaf) arranges for its rows. [`encode`] writes an item that stands
//! alone, and includes the template only if the result is smaller than the text.
//!
//! Invariants:
//! 1. The split is a function of the text alone, so the size of a collection does not depend on other keys, on other threads or on
//!    what the process has stored before. Only keys share [templates](crate::templates) across the process.
//! 2. [`encode`] takes no more than the text and its length.
//! 3. A canonical integer comes back as [`Item::Int`], and never as [`Item::Packed`].
//! 4. Hashes and order are those of the text. Packed bytes never leave the process.
//!
//! Costs: linear in the text, without allocation. A text above [`MAX_TEXT`] bytes is not examined.

mod hex;
pub(crate) mod id;
#[cfg(test)]
pub(crate) mod tests;
mod words;

use std::ops::{Deref, Range};

use smallvec::SmallVec;

pub use self::id::Id;
pub(crate) use self::words::are_same;
use crate::hash::hash;
use crate::item::Item;
use crate::packed::read_uint;
use crate::{number, varint};

/// The longest text that is packed.
pub const MAX_TEXT: usize = 120;

/// The first bytes that are not those of an ID or a short text.
pub(crate) const SHARED: u8 = 0xd8;
pub(crate) const LAST_SHARED: u8 = 0xe7;
const INLINE: u8 = 0xea;
const LONG: u8 = 0xeb;
pub(crate) const OUTSIDE: u8 = 0xec;

/// The size of an item that begins with [`OUTSIDE`].
pub(crate) const OUTSIDE_SIZE: usize = 12;

/// A text that is stored as a template and an ID.
#[derive(Clone, Copy)]
pub struct Packed<'a> {
    /// Without its first byte, the length. Empty for a bare ID.
    template: &'a [u8],
    id: &'a [u8],
}

impl<'a> Packed<'a> {
    #[inline]
    pub(crate) fn new(template: &'a [u8], id: &'a [u8]) -> Self {
        Self { template, id }
    }

    /// The length of the text.
    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.template.len().saturating_sub(1) + id::text_len(self.id)
    }

    /// The text, on the stack. [`Packed::text_in`] saves a copy.
    #[inline]
    pub fn text(&self) -> Text {
        let mut text = Text::default();
        self.text_in(&mut text);
        text
    }

    /// Writes the text to `buffer`.
    #[inline(always)]
    pub fn text_in<'b>(&self, buffer: &'b mut Text) -> &'b [u8] {
        buffer.len = write(self.template, self.id, &mut buffer.bytes) as u8;
        buffer
    }

    /// Whether this is `text`.
    #[inline(always)]
    pub(crate) fn is(&self, text: &[u8]) -> bool {
        let (prefix, suffix) = affixes(self.template);
        strip(prefix, suffix, text).is_some_and(|place| id::is(self.id, &text[place]))
    }
}

/// Where a text has its ID, if it has this prefix and this suffix.
#[inline(always)]
pub(crate) fn strip(prefix: &[u8], suffix: &[u8], text: &[u8]) -> Option<Range<usize>> {
    let end = text.len().checked_sub(suffix.len()).filter(|end| *end >= prefix.len())?;
    let has_both = are_same(&text[..prefix.len()], prefix) && (suffix.is_empty() || are_same(&text[end..], suffix));
    has_both.then_some(prefix.len()..end)
}

/// A borrowed [`Id`]: a whole text in its binary form, in two words.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct IdRef<'a>(pub(crate) &'a [u8]);

impl<'a> IdRef<'a> {
    /// The ID that these bytes begin with, and the rest.
    #[inline]
    pub fn split(bytes: &'a [u8]) -> (Self, &'a [u8]) {
        let (id, rest) = split_id(bytes);
        (IdRef(id), rest)
    }

    /// The text.
    #[inline(always)]
    pub fn item(self) -> Item<'a> {
        id::integer(self.0).map_or(Item::Packed(Packed { template: &[], id: self.0 }), Item::Int)
    }
}

impl<'a> From<&'a Id> for IdRef<'a> {
    #[inline]
    fn from(id: &'a Id) -> Self {
        IdRef(id)
    }
}

impl std::fmt::Debug for Packed<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.text().fmt(f)
    }
}

/// Writes the text of an item, and returns its length.
#[inline(always)]
fn write(template: &[u8], id: &[u8], out: &mut [u8; MAX_TEXT + 7]) -> usize {
    // Most items are a short prefix and a short number, which need no call.
    if let [len @ 4..=8, prefix @ ..] = template
        && prefix.len() == usize::from(*len)
        && id::short_width(id[0]).is_some()
        && let number @ ..100_000_000 = read_uint(&id[1..])
    {
        out[..8].copy_from_slice(&read_uint(prefix).to_le_bytes());
        return prefix.len() + words::write_decimal(number, &mut out[prefix.len()..]);
    }
    write_any(template, id, out)
}

fn write_any(template: &[u8], id: &[u8], out: &mut [u8; MAX_TEXT + 7]) -> usize {
    let (prefix, suffix) = affixes(template);
    if !prefix.is_empty() {
        out[..prefix.len()].copy_from_slice(prefix);
    }
    let end = prefix.len() + id::write(id, &mut out[prefix.len()..]);
    if !suffix.is_empty() {
        out[end..end + suffix.len()].copy_from_slice(suffix);
    }
    end + suffix.len()
}

/// The prefix and the suffix of a template.
#[inline]
fn affixes(template: &[u8]) -> (&[u8], &[u8]) {
    template.split_first().map_or((template, template), |(&prefix_len, rest)| rest.split_at(prefix_len.into()))
}

/// The text of a [`Packed`].
#[derive(Clone, Copy)]
pub struct Text {
    /// A number is written as a whole word.
    bytes: [u8; MAX_TEXT + 7],
    len: u8,
}

impl Default for Text {
    #[inline]
    fn default() -> Self {
        Self { bytes: [0; _], len: 0 }
    }
}

impl Text {
    /// Becomes the text of a key. Its prefix is the first `prefix_len` bytes of `padded`, which is copied without a call.
    #[inline(always)]
    pub(crate) fn write_key(&mut self, padded: &[u8; 64], prefix_len: usize, id: &[u8], suffix: &[u8]) {
        self.bytes[..64].copy_from_slice(padded);
        let end = prefix_len + id::write(id, &mut self.bytes[prefix_len..]);
        if !suffix.is_empty() {
            self.bytes[end..end + suffix.len()].copy_from_slice(suffix);
        }
        self.len = (end + suffix.len()) as u8;
    }

    /// Becomes the text of an integer.
    #[inline]
    pub(crate) fn write_integer(&mut self, value: i64) -> &[u8] {
        let sign = usize::from(value < 0);
        self.bytes[0] = b'-';
        self.len = (sign + words::write_decimal(value.unsigned_abs(), &mut self.bytes[sign..])) as u8;
        self
    }
}

impl Deref for Text {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }
}

impl std::fmt::Debug for Text {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "\"{}\"", self.escape_ascii())
    }
}

/// An item that has an ID, before it is written.
pub(crate) struct Parts<'a> {
    pub prefix: &'a [u8],
    pub suffix: &'a [u8],
    pub id: Id,
}

impl<'a> Parts<'a> {
    /// `None` for a text that stays plain.
    #[inline(always)]
    pub(crate) fn of(item: Item<'a>) -> Option<Self> {
        match item.canonical() {
            Item::Int(value) => Some(Self { prefix: &[], suffix: &[], id: Id::integer(value) }),
            Item::Bytes(text) => Self::of_text(text),
            Item::Packed(packed) => {
                let (prefix, suffix) = affixes(packed.template);
                Some(Self { prefix, suffix, id: Id::copy_of(packed.id) })
            }
        }
    }

    /// Like [`Parts::of`], but the sign of an integer is a prefix.
    #[inline(always)]
    pub(crate) fn of_text(text: &'a [u8]) -> Option<Self> {
        let (place, id) = (text.len() <= MAX_TEXT).then(|| id::find(text))??;
        Some(Self { prefix: &text[..place.start], suffix: &text[place.end..], id })
    }

    pub(crate) fn id(&self) -> &[u8] {
        &self.id
    }

    /// The bytes that [`Parts::write_template`] writes; 0 for a bare ID.
    #[inline]
    pub(crate) fn template_size(&self) -> usize {
        match self.prefix.len() + self.suffix.len() {
            0 => 0,
            len => 2 + len,
        }
    }

    #[inline(always)]
    pub(crate) fn has_template(&self, template: &[u8]) -> bool {
        let (prefix, suffix) = affixes(template);
        are_same(prefix, self.prefix) && are_same(suffix, self.suffix)
    }

    pub(crate) fn template_hash(&self) -> u64 {
        hash(self.prefix) ^ hash(self.suffix).rotate_left(1)
    }

    pub(crate) fn write_template<const N: usize>(&self, out: &mut SmallVec<u8, N>) {
        out.extend_from_slice_copy(&[self.template_size() as u8 - 1, self.prefix.len() as u8]);
        out.extend_from_slice_copy(self.prefix);
        out.extend_from_slice_copy(self.suffix);
    }
}

/// Whether a text has an ID, without being an integer.
pub fn is_id(text: &[u8]) -> bool {
    number::parse_i64(text).is_none() && Parts::of(Item::Bytes(text)).is_some()
}

/// The bytes of the templates that repeat an earlier one. A leaf saves at most these over items that stand alone.
pub fn repeated_template_bytes<'a>(items: impl Iterator<Item = Item<'a>>) -> usize {
    let (mut seen, mut bytes) = (SmallVec::<u64, 64>::new(), 0);
    let texts = items.filter(|item| !matches!(item, Item::Int(_)));
    for parts in texts.filter_map(Parts::of).filter(|parts| parts.template_size() > 0) {
        match parts.template_hash() {
            template if seen.contains(&template) => bytes += parts.template_size(),
            template => seen.push(template),
        }
    }
    bytes
}

/// Appends an item.
pub fn encode<const N: usize>(item: Item<'_>, out: &mut SmallVec<u8, N>) {
    encode_parts(item, Parts::of(item).as_ref(), out);
}

/// [`encode`], if the item's parts are known.
#[inline]
pub(crate) fn encode_parts<const N: usize>(item: Item<'_>, parts: Option<&Parts<'_>>, out: &mut SmallVec<u8, N>) {
    match parts {
        Some(parts) if parts.template_size() == 0 => out.extend_from_slice_copy(parts.id()),
        Some(parts) if parts.template_size() + parts.id().len() < item.len() => {
            out.push(INLINE);
            parts.write_template(out);
            out.extend_from_slice_copy(parts.id());
        }
        _ => item.with_bytes(|text| {
            if text.len() < 0x80 {
                out.push(text.len() as u8);
            } else {
                out.push(LONG);
                varint::write(out, text.len() as u64);
            }
            out.extend_from_slice_copy(text);
        }),
    }
}

/// The first item of what [`encode`] has written, and the rest.
#[inline(always)]
pub fn split(bytes: &[u8]) -> (Item<'_>, &[u8]) {
    let (&head, rest) = bytes.split_first().expect("an item has a first byte");
    match head {
        0..0x80 => {
            let (text, rest) = rest.split_at(head.into());
            (Item::Bytes(text), rest)
        }
        INLINE => {
            let (template, rest) = split_template(rest);
            let (id, rest) = split_id(rest);
            (Item::Packed(Packed { template, id }), rest)
        }
        LONG => {
            let (text, rest) = split_long(rest);
            (Item::Bytes(text), rest)
        }
        _ => {
            let (id, rest) = IdRef::split(bytes);
            (id.item(), rest)
        }
    }
}

fn split_long(mut rest: &[u8]) -> (&[u8], &[u8]) {
    (varint::read_bytes(&mut rest).expect("a text follows its length"), rest)
}

/// What follows the first item.
#[inline(always)]
pub fn skip(bytes: &[u8]) -> &[u8] {
    match bytes[0] {
        len @ 0..0x80 => &bytes[1 + usize::from(len)..],
        SHARED..=LAST_SHARED => split_id(&bytes[1..]).1,
        INLINE => split_id(split_template(&bytes[1..]).1).1,
        LONG => split_long(&bytes[1..]).1,
        OUTSIDE => &bytes[OUTSIDE_SIZE..],
        _ => split_id(bytes).1,
    }
}

#[inline(always)]
pub(crate) fn split_template(bytes: &[u8]) -> (&[u8], &[u8]) {
    bytes[1..].split_at(bytes[0].into())
}

#[inline(always)]
pub(crate) fn split_id(bytes: &[u8]) -> (&[u8], &[u8]) {
    bytes.split_at(id::size(bytes[0]))
}
