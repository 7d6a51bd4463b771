//! The descriptor of cuckoo filters, and their two stored forms.
//!
//! ```text
//!   RDB       sub-filters, buckets, items, deletions, bucket size, iterations, expansion; each sub-filter: buckets, array
//!   SCANDUMP  u64 items, buckets, deletions, sub-filters; u16 bucket size, iterations, expansion      packed, little-endian
//! ```

use resp::error::Error;
use value::extension::{Format, Invalid, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use super::table::{Entry, Table};
use crate::error::cuckoo;
use crate::filter::{Array, Filter, Insertion, Shape, save_array, take};

/// The cuckoo filter type.
pub static TYPE: ValueType = ValueType {
    name: "MBbloomCF",
    encoding: "raw",
    singular: "a cuckoo filter",
    plural: "cuckoo filters",
    format: Format::Module { version: 4, oldest: 4, load: loader::<Filter<Table>> },
    capability: "sketches",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: None,
    sample: Sample {
        create: &["CF.RESERVE KEY 4 EXPANSION 2", "CF.INSERT KEY ITEMS a b c d e f"],
        change: &["CF.INSERTNX KEY ITEMS g h i", "CF.DEL KEY a"],
        read: &["CF.INFO KEY"],
    },
};

const DAMAGED: Invalid = Invalid("Cuckoo filter with inconsistent parameters");

impl Table {
    /// The fields that precede the sub-filters in an RDB file.
    fn fields(&self) -> [u64; 7] {
        let Table { sub_filters, buckets, items, deletions, bucket_size, max_iterations, expansion } = *self;
        [sub_filters.into(), buckets, items, deletions, bucket_size.into(), max_iterations.into(), expansion.into()]
    }

    fn from_fields(fields: [u64; 7]) -> Option<Self> {
        let [sub_filters, buckets, items, deletions, bucket_size, max_iterations, expansion] = fields;
        let is_valid = sub_filters > 0
            && buckets.is_power_of_two()
            && bucket_size > 0
            && (expansion.is_power_of_two() || (expansion == 0 && sub_filters == 1));
        is_valid.then_some(Table {
            buckets,
            bucket_size: bucket_size.try_into().ok()?,
            max_iterations: max_iterations.try_into().ok()?,
            expansion: expansion.try_into().ok()?,
            sub_filters: sub_filters.try_into().ok()?,
            items,
            deletions,
        })
    }

    fn array_len(&self, buckets: u64) -> usize {
        (buckets as usize).saturating_mul(self.bucket_size.into())
    }
}

impl Shape for Table {
    const LAST_CHUNK: Option<&'static [u8]> = None;
    const SHRINKS: bool = true;

    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn array_lens(&self) -> impl Iterator<Item = usize> {
        self.bucket_counts().map(|buckets| self.array_len(buckets))
    }

    fn size(&self) -> usize {
        self.array_lens().fold(40 + 16 * usize::from(self.sub_filters), usize::saturating_add)
    }

    fn items(&self) -> u64 {
        self.items
    }

    fn grown(&self, most: u32) -> Result<Option<Self>, Error> {
        if self.expansion == 0 {
            return Ok(None);
        }
        let sub_filters = self.sub_filters.checked_add(1).filter(|count| u32::from(*count) <= most);
        Ok(Some(Table { sub_filters: sub_filters.ok_or(cuckoo::MOST_EXPANSIONS)?, ..*self }))
    }

    fn contains(&self, arrays: &[Array], item: &[u8]) -> bool {
        self.has(arrays, Entry::of(item))
    }

    fn add(&mut self, arrays: &mut [Array], item: &[u8]) -> Insertion {
        self.insert(arrays, Entry::of(item))
    }

    fn header(&self) -> Vec<u8> {
        let long = [self.items, self.buckets, self.deletions, self.sub_filters.into()].map(u64::to_le_bytes);
        let short = [self.bucket_size.into(), self.max_iterations, self.expansion].map(u16::to_le_bytes);
        [long.as_flattened(), short.as_flattened()].concat()
    }

    fn from_header(mut bytes: &[u8]) -> Option<Self> {
        let bytes = &mut bytes;
        let [items, buckets, deletions, sub_filters] =
            [take(bytes)?, take(bytes)?, take(bytes)?, take(bytes)?].map(u64::from_le_bytes);
        let [bucket_size, max_iterations, expansion] =
            [take(bytes)?, take(bytes)?, take(bytes)?].map(u16::from_le_bytes).map(u64::from);
        Table::from_fields([sub_filters, buckets, items, deletions, bucket_size, max_iterations, expansion])
            .filter(|_| bytes.is_empty())
    }

    async fn save(&self, arrays: &[Array], out: &mut Writer<'_>) {
        self.fields().into_iter().for_each(|field| out.unsigned(field));
        for array in arrays {
            out.unsigned((array.len() / usize::from(self.bucket_size)) as u64);
            save_array(array, out).await;
            out.pause().await;
        }
    }

    async fn load(input: &mut Reader) -> Result<Filter<Self>, Invalid> {
        let mut fields = [0; 7];
        for field in &mut fields {
            *field = input.unsigned().await?;
        }
        let table = Table::from_fields(fields).ok_or(DAMAGED)?;
        let mut arrays = Vec::new();
        for buckets in table.bucket_counts() {
            let (stored_buckets, array) = (input.unsigned().await?, input.string().await?);
            if stored_buckets != buckets || array.len() != table.array_len(buckets) {
                return Err(DAMAGED);
            }
            arrays.push(Array::from_slice(&array));
        }
        Ok(Filter::of(table, arrays))
    }
}
