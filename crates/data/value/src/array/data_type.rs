//! The descriptor of arrays. Their RDB type is encoded by crate `rdb`.

use structures::defrag::Defrag;
use structures::undo::Record;

use super::Array;
use crate::digest::Digest;
use crate::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, SizeCommand, ValueType, Writer};

/// The array type.
pub static TYPE: ValueType = ValueType {
    name: "array",
    encoding: "sliced-array",
    singular: "an array",
    plural: "arrays",
    format: Format::Native,
    capability: "arrays",
    redis_since: (8, 8),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: Some(SizeCommand { words: &["ARCOUNT"], unit: "elements" }),
    sample: Sample {
        create: &["ARSET KEY 0 a b c", "ARSET KEY 5000 17"],
        change: &["ARSET KEY 1 changed", "ARINSERT KEY more"],
        read: &["ARSCAN KEY 0 100000", "ARCOUNT KEY"],
    },
};

/// The type's number in a digest.
const DIGEST_CODE: u32 = 7;

/// A digest counts the empty indexes one by one while there are no more indexes than this for each element.
const SPARSE: u64 = 1024;

impl DataType for Array {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        Array::memory(self)
    }

    fn elements(&self) -> usize {
        self.len()
    }

    async fn save(&self, _: &mut Writer<'_>) {
        unreachable!("a native format has no fields")
    }

    async fn load(_: &mut Reader) -> Result<Self, Invalid> {
        Err(Invalid::LAYOUT)
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        Array::defrag(self, defrag);
    }

    fn is_void(&self) -> bool {
        self.is_empty()
    }

    fn free_effort(&self) -> usize {
        Array::free_effort(self)
    }

    fn write_effort(&self) -> usize {
        self.len()
    }

    fn sizes(&self, report: &mut dyn FnMut(usize)) {
        self.iter().for_each(|(_, item)| report(item.len()));
    }

    fn digest(&self, digest: &mut Digest) {
        digest.type_code(DIGEST_CODE);
        let (is_sparse, mut next) = (self.end() / SPARSE > self.len() as u64, 0);
        for (index, item) in self.iter() {
            if is_sparse {
                digest.mix(&index.to_be_bytes());
            } else {
                (next..index).for_each(|_| digest.mix(b"(null)"));
            }
            digest.mix(&item.text());
            next = index + 1;
        }
    }

    fn recorder(&mut self) -> Option<&mut dyn Record> {
        Some(self)
    }
}
