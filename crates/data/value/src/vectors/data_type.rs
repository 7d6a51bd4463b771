//! The descriptor of vector sets.

use structures::defrag::Defrag;
use structures::undo::Record;

use super::{VectorSet, format};
use crate::digest::Digest;
use crate::extension::{DataType, Format, Invalid, Reader, Sample, SitePolicy, SizeCommand, ValueType, Writer, loader};

/// The vector set type.
pub static TYPE: ValueType = ValueType {
    name: "vectorset",
    encoding: "raw",
    singular: "a vector set",
    plural: "vector sets",
    format: Format::Module { version: 0, oldest: 0, load: loader::<VectorSet> },
    capability: "vector-sets",
    redis_since: (8, 0),
    site: SitePolicy::Refuse,
    has_terms: false,
    size: Some(SizeCommand { words: &["VCARD"], unit: "members" }),
    sample: Sample {
        create: &["VADD KEY VALUES 2 1 0 a", r#"VADD KEY VALUES 2 0 1 b SETATTR '{"n":1}'"#],
        change: &["VADD KEY VALUES 2 1 1 c", "VREM KEY a"],
        read: &["VRANGE KEY - + 100", "VCARD KEY"],
    },
};

/// The type's number in a digest.
const DIGEST_CODE: u32 = 7;

impl DataType for VectorSet {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        VectorSet::memory(self)
    }

    fn elements(&self) -> usize {
        self.len()
    }

    async fn save(&self, out: &mut Writer<'_>) {
        format::save(self, out).await;
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        format::load(input).await
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        VectorSet::defrag(self, defrag);
    }

    fn is_void(&self) -> bool {
        self.is_empty()
    }

    fn free_effort(&self) -> usize {
        VectorSet::free_effort(self)
    }

    fn sizes(&self, report: &mut dyn FnMut(usize)) {
        self.places().for_each(|at| report(self.name(at).len() + self.quant().bytes(self.dim())));
    }

    fn digest(&self, digest: &mut Digest) {
        digest.type_code(DIGEST_CODE);
        let mut raw = Vec::new();
        for at in self.places() {
            raw.clear();
            self.raw(at, &mut raw);
            let mut element = Digest::default();
            element.mix(self.name(at));
            element.mix(&raw);
            element.mix(&self.norm(at).to_le_bytes());
            element.mix(self.attributes(at).unwrap_or_default());
            digest.add(&element.0);
        }
    }

    fn recorder(&mut self) -> Option<&mut dyn Record> {
        Some(self)
    }
}
