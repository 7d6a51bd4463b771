//! A document as the value of a key. In RDB files and `DUMP` payloads it is one string field: its compact JSON text.

use structures::defrag::Defrag;
use value::extension::{DataType, Format, Invalid, Parts, Reader, Sample, SitePolicy, ValueType, Writer, loader};

use crate::parse::parse;
use crate::print::{PART_BYTES, Streamed};
use crate::store::{Footprint, Node};

pub static TYPE: ValueType = ValueType {
    name: "ReJSON-RL",
    encoding: "raw",
    singular: "a JSON document",
    plural: "JSON documents",
    format: Format::Module { version: 3, oldest: 3, load: loader::<Document> },
    capability: "json",
    redis_since: (8, 0),
    site: SitePolicy::WholeValue,
    has_terms: false,
    size: None,
    sample: Sample {
        create: &[r#"JSON.SET KEY $ '{"name":"Ada","visits":1,"score":1.0,"tags":["a",null,{"b":true}]}'"#],
        change: &["JSON.NUMINCRBY KEY $.visits 1", "JSON.ARRAPPEND KEY $.tags 7", "JSON.SET KEY $.added false"],
        read: &["JSON.GET KEY"],
    },
};

/// The root of a document.
#[derive(Clone, Debug)]
pub struct Document(pub Node);

impl DataType for Document {
    fn descriptor() -> &'static ValueType {
        &TYPE
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }

    fn elements(&self) -> usize {
        self.0.get().children().map_or(1, |children| children.len())
    }

    async fn save(&self, out: &mut Writer<'_>) {
        let mut text = Streamed::new(self.0.get());
        if let Some(whole) = text.next_part().filter(|first| first.len() < PART_BYTES) {
            return out.string(whole);
        }
        text.rewind();
        out.produced_string(&mut text).await;
    }

    async fn load(input: &mut Reader) -> Result<Self, Invalid> {
        let parsed = parse(&input.string().await?);
        parsed
            .map(|parsed| Document(parsed.value))
            .map_err(|_| Invalid("JSON document that is malformed or nests too deeply"))
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.each(self.0.units(), |defrag, unit| self.0.defrag(unit, defrag));
    }
}
