//! A document as the value of a key. In RDB files and `DUMP` payloads it is one string field: its compact JSON text.

use structures::defrag::Defrag;
use value::extension::{
    DataType, Extension, Format, Invalid, Parts, Reader, Sample, SitePolicy, ValueType, Writer, loader,
};

use crate::parse::parse;
use crate::print::{PART_BYTES, Streamed};
use crate::store::{Footprint, Node, Numbers};

pub static TYPE: ValueType = ValueType {
    name: "ReJSON-RL",
    encoding: "raw",
    singular: "a JSON document",
    plural: "JSON documents",
    format: Format::Module { version: 3, oldest: 3, load: loader::<Document> },
    capability: "json",
    redis_since: (8, 0),
    site: SitePolicy::Json,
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

    /// RedisJSON rounds some floats differently, and reorders the members of an object when one is deleted.
    fn resembles(&self, other: &Extension) -> bool {
        other.get::<Document>().is_some_and(|other| self.0.get().equals(other.0.get(), Numbers::Rounded))
    }

    fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.each(self.0.units(), |defrag, unit| self.0.defrag(unit, defrag));
    }
}

#[cfg(test)]
mod tests {
    use value::Value;

    #[test]
    fn documents_resemble_each_other_apart_from_order_and_rounding() {
        let resembles = |a: &str, b: &str| match [a, b].map(|text| crate::read::document(text.as_bytes())) {
            [Some(Value::Extension(a)), Some(Value::Extension(b))] => a.resembles(&b),
            _ => panic!("not JSON"),
        };
        assert!(resembles(r#"{"lat":31.027624349349594,"n":1}"#, r#"{"n":1,"lat":31.02762434934959}"#));
        assert!(!resembles("31.027624349349594", "31.0276243493"));
        assert!(!resembles("9007199254740993", "9007199254740992"));
        assert!(!resembles("[1,2]", "[2,1]"));
    }
}
