//! The values in columns, rows and expressions.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use structures::footprint::arc_size;
use structures::{number, varint};

use crate::engine::arguments::float;

/// Shards send rows of reducer states, which hold lists of lists at most.
const MAX_ENCODED_DEPTH: usize = 8;

#[derive(Clone, Debug, Default)]
pub enum Datum {
    #[default]
    Null,
    Number(f64),
    Text(Arc<[u8]>),
    List(Arc<[Datum]>),
    /// What a JSONPath selects from dialect 3 on: steps use the first value, and the reply shows the array of all.
    Matches(Arc<(Datum, Box<[u8]>)>),
}

impl Datum {
    pub fn text(bytes: &[u8]) -> Datum {
        Datum::Text(bytes.into())
    }

    /// The value that steps work with.
    #[inline]
    pub fn plain(&self) -> &Datum {
        if let Datum::Matches(matches) = self { &matches.0 } else { self }
    }

    /// The text of [`Datum::Matches`].
    pub fn array(&self) -> Option<&[u8]> {
        if let Datum::Matches(matches) = self { Some(&matches.1) } else { None }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Datum::Null)
    }

    pub fn is_true(&self) -> bool {
        match self {
            Datum::Null => false,
            Datum::Number(number) => *number != 0.0,
            Datum::Text(text) => !text.is_empty(),
            Datum::List(items) => !items.is_empty(),
            Datum::Matches(_) => self.plain().is_true(),
        }
    }

    #[inline]
    pub fn to_number(&self) -> Option<f64> {
        match self.plain() {
            Datum::Number(number) => Some(*number),
            Datum::Text(text) => float(text),
            _ => None,
        }
    }

    pub fn to_text(&self) -> Option<Cow<'_, [u8]>> {
        match self.plain() {
            Datum::Number(number) => Some(format_number(*number).into()),
            Datum::Text(text) => Some(Cow::Borrowed(text)),
            _ => None,
        }
    }

    /// The items of a list. A scalar is its own only item, and null has none.
    #[inline]
    pub fn items(&self) -> &[Datum] {
        match self {
            Datum::Null => &[],
            Datum::List(items) => items,
            scalar => std::slice::from_ref(scalar),
        }
    }

    #[inline]
    pub fn item(&self, at: usize) -> &Datum {
        self.items().get(at).unwrap_or(&Datum::Null)
    }

    /// The order of `SORTBY`: null comes last in both directions.
    #[inline]
    pub fn sort_order(&self, other: &Datum, is_descending: bool) -> Ordering {
        let order = self.cmp(other);
        if is_descending && !self.plain().is_null() && !other.plain().is_null() { order.reverse() } else { order }
    }

    pub fn heap_bytes(&self) -> usize {
        match self {
            Datum::Null | Datum::Number(_) => 0,
            Datum::Text(text) => arc_size(text.len()),
            Datum::List(items) => arc_size(0) + row_bytes(items),
            Datum::Matches(it) => arc_size(size_of_val(&**it)) + it.0.heap_bytes() + it.1.len(),
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.tag());
        match self {
            Datum::Null => {}
            Datum::Number(number) => out.extend(number.to_le_bytes()),
            Datum::Text(text) => varint::write_bytes(out, text),
            Datum::List(items) => encode_row(items, out),
            Datum::Matches(it) => {
                it.0.encode(out);
                varint::write_bytes(out, &it.1);
            }
        }
    }

    fn decode(input: &mut &[u8], depth: usize) -> Option<Datum> {
        Some(match input.split_off_first()? {
            0 => Datum::Number(f64::from_le_bytes(input.split_off(..8)?.try_into().ok()?)),
            1 => Datum::text(varint::read_bytes(input)?),
            2 if depth < MAX_ENCODED_DEPTH => Datum::List(decode_row(input, depth + 1)?.into()),
            3 => Datum::Null,
            4 if depth < MAX_ENCODED_DEPTH => {
                let first = Datum::decode(input, MAX_ENCODED_DEPTH)?;
                Datum::Matches(Arc::new((first, varint::read_bytes(input)?.into())))
            }
            _ => return None,
        })
    }

    /// Identifies the type in the encoding, and orders values of different types.
    fn tag(&self) -> u8 {
        match self {
            Datum::Number(_) => 0,
            Datum::Text(_) => 1,
            Datum::List(_) => 2,
            Datum::Null => 3,
            Datum::Matches(_) => 4,
        }
    }
}

impl From<bool> for Datum {
    fn from(truth: bool) -> Datum {
        Datum::Number(f64::from(truth))
    }
}

impl FromIterator<Datum> for Datum {
    fn from_iter<I: IntoIterator<Item = Datum>>(items: I) -> Datum {
        Datum::List(items.into_iter().collect())
    }
}

impl Ord for Datum {
    #[inline]
    fn cmp(&self, other: &Datum) -> Ordering {
        match (self, other) {
            (Datum::Number(a), Datum::Number(b)) => a.partial_cmp(b).unwrap_or_else(|| a.is_nan().cmp(&b.is_nan())),
            (Datum::Text(a), Datum::Text(b)) => a.cmp(b),
            (Datum::List(a), Datum::List(b)) => a.cmp(b),
            (Datum::Matches(_), _) | (_, Datum::Matches(_)) => {
                self.plain().cmp(other.plain()).then_with(|| self.array().cmp(&other.array()))
            }
            _ => self.tag().cmp(&other.tag()),
        }
    }
}

impl PartialOrd for Datum {
    fn partial_cmp(&self, other: &Datum) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Datum {
    fn eq(&self, other: &Datum) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Datum {}

impl Hash for Datum {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Datum::Null => {}
            Datum::Number(number) => state.write_u64(if number.is_nan() { 0 } else { ordered_bits(*number) }),
            Datum::Text(text) => state.write(text),
            Datum::List(items) => items.hash(state),
            Datum::Matches(matches) => state.write(&matches.1),
        }
    }
}

pub type Row = Vec<Datum>;

pub fn row_bytes(row: &[Datum]) -> usize {
    size_of_val(row) + row.iter().map(Datum::heap_bytes).sum::<usize>()
}

pub fn encode_row(row: &[Datum], out: &mut Vec<u8>) {
    varint::write(out, row.len() as u64);
    row.iter().for_each(|datum| datum.encode(out));
}

pub fn decode_row(input: &mut &[u8], depth: usize) -> Option<Row> {
    (0..varint::read(input)?).map(|_| Datum::decode(input, depth)).collect()
}

/// An integer in full, and any other number as `%.12g`.
fn format_number(value: f64) -> Vec<u8> {
    if value.fract() == 0.0 && value.abs() < i64::MAX as f64 {
        return number::int(value as i64).as_bytes().to_vec();
    }
    let scientific = format!("{value:.11e}");
    let Some((digits, exponent)) = scientific.split_once('e') else { return scientific.to_lowercase().into_bytes() };
    match exponent.parse().unwrap_or(0) {
        -4..12 => scientific.parse().unwrap_or(value).to_string().into_bytes(),
        exponent => format!("{}e{exponent:+03}", digits.trim_end_matches('0').trim_end_matches('.')).into_bytes(),
    }
}

/// An integer that sorts as the number does.
#[inline]
pub fn ordered_bits(number: f64) -> u64 {
    // The addition turns -0 into 0.
    let bits = (number + 0.0).to_bits();
    bits ^ ((bits as i64 >> 63) as u64 | 1 << 63)
}
