//! MessagePack. `rmpv` reads the scalars; containers are walked here, so that their elements count against the limits.

use rmp::Marker;
use rmp::decode::{read_array_len, read_map_len};
use rmpv::ValueRef;

use super::tree::{Id, Node, Stop, Tree, descend};

/// The format has no signature, and many short byte strings are a valid number. So only a container or a string is recognised.
pub fn parse<'a>(tree: &mut Tree<'a>, mut input: &'a [u8]) -> Result<Id, Stop> {
    if input.len() < 2 || std::str::from_utf8(input).is_ok() {
        return Err(Stop::Invalid);
    }
    let root = value(tree, &mut input, 0)?;
    let is_likely = matches!(tree.nodes[root], Node::List(_) | Node::Map(_) | Node::Text(_));
    if is_likely && input.is_empty() { Ok(root) } else { Err(Stop::Invalid) }
}

fn value<'a>(tree: &mut Tree<'a>, input: &mut &'a [u8], depth: usize) -> Result<Id, Stop> {
    let mut children = |input: &mut &'a [u8], count: Option<u64>| -> Result<Vec<Id>, Stop> {
        let count = count.filter(|count| *count <= input.len() as u64).ok_or(Stop::Invalid)?;
        (0..count).map(|_| value(tree, input, descend(depth)?)).collect()
    };
    let start = *input;
    let node = match Marker::from_u8(*input.first().ok_or(Stop::Invalid)?) {
        Marker::Reserved => return Err(Stop::Invalid),
        Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
            let count = read_array_len(input).ok().map(u64::from);
            Node::List(children(input, count)?)
        }
        Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
            let count = read_map_len(input).ok().map(|pairs| 2 * u64::from(pairs));
            Node::Map(children(input, count)?)
        }
        _ => match rmpv::decode::read_value_ref(input).map_err(|_| Stop::Invalid)? {
            ValueRef::Nil => Node::Word("null".to_owned()),
            ValueRef::String(text) => {
                // PHP, Lua and Python 2 write any bytes as a string.
                let bytes = &start[..start.len() - input.len()][start.len() - input.len() - text.as_bytes().len()..];
                if text.is_str() { Node::Text(bytes) } else { Node::Binary(bytes) }
            }
            ValueRef::Binary(bytes) => Node::Binary(bytes),
            ValueRef::Ext(kind, bytes) => {
                let class = tree.add(Node::Word(format!("extension({kind})")))?;
                Node::Object { class, arguments: None, state: vec![tree.add(Node::Binary(bytes))?] }
            }
            number => Node::Word(number.to_string()),
        },
    };
    tree.add(node)
}
