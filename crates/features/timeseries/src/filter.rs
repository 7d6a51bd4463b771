//! Label filters: the `FILTER` of `TS.MGET` and `TS.MRANGE`, and the arguments of `TS.QUERYINDEX`.
//!
//! ```text
//!   l=v   l=(v,w)     the series has the label with one of these values
//!   l!=v  l!=(v,w)    it has not
//!   l!=               it has the label, with any value
//!   l=                it has not
//! ```
//!
//! All conditions must hold. At least one must be of the first kind, because its values are looked up in the index.

use resp::Error;

use crate::error;
use crate::labels::{Label, Labels};

#[derive(Debug)]
struct Condition<'a> {
    name: &'a [u8],
    /// Sorted. `None` stands for any value.
    values: Option<Vec<&'a [u8]>>,
    /// Whether a series must have such a label, or must not.
    is_required: bool,
}

impl<'a> Condition<'a> {
    fn parse(text: &'a [u8]) -> Option<Self> {
        let equals = text.iter().position(|byte| *byte == b'=')?;
        let (left, right) = (&text[..equals], &text[equals + 1..]);
        let (name, is_negated) = left.strip_suffix(b"!").map_or((left, false), |name| (name, true));
        let values = match right {
            [] => None,
            [b'(', list @ .., b')'] => {
                let mut values: Vec<_> = list.split(|byte| *byte == b',').collect();
                values.sort_unstable();
                values.dedup();
                Some(values)
            }
            [b'(', ..] => return None,
            value => Some(vec![value]),
        };
        (!name.is_empty()).then(|| Condition { name, is_required: values.is_some() != is_negated, values })
    }

    fn holds(&self, labels: &Labels) -> bool {
        let is_listed = |value| self.values.as_ref().is_none_or(|values| values.binary_search(&value).is_ok());
        self.is_required == labels.all().iter().any(|label| label.name() == self.name && is_listed(label.value()))
    }
}

#[derive(Debug)]
pub struct Filter<'a> {
    conditions: Vec<Condition<'a>>,
    /// Every series that matches has a label of each group. Never empty.
    pub required: Vec<Vec<Vec<u8>>>,
}

impl<'a> Filter<'a> {
    pub fn parse(words: impl IntoIterator<Item = &'a [u8]>) -> Result<Self, Error> {
        let conditions = words.into_iter().map(Condition::parse).collect::<Option<Vec<_>>>().ok_or(error::FILTER)?;
        let terms = |condition: &Condition<'_>| {
            let values = condition.values.as_ref().filter(|_| condition.is_required)?;
            Some(values.iter().map(|value| Label::new(condition.name, value).term().to_vec()).collect())
        };
        let required: Vec<_> = conditions.iter().filter_map(terms).collect();
        if required.is_empty() { Err(error::NO_MATCHER) } else { Ok(Filter { conditions, required }) }
    }

    pub fn matches(&self, labels: &Labels) -> bool {
        self.conditions.iter().all(|condition| condition.holds(labels))
    }
}
