//! The output of PHP's `serialize`, and sessions, which are a sequence of `name|value`. `phpserz` reads the tokens.

use phpserz::{PhpParser, PhpToken};

use super::tree::{Id, Node, Stop, Tree, descend};

pub fn parse<'a>(tree: &mut Tree<'a>, input: &'a [u8]) -> Result<Id, Stop> {
    let root = whole(tree, input)?;
    // Laravel serializes a session twice.
    let Node::Text(inner) = tree.nodes[root] else { return Ok(root) };
    Ok(whole(tree, inner).unwrap_or(root))
}

pub fn session<'a>(tree: &mut Tree<'a>, mut input: &'a [u8]) -> Result<Id, Stop> {
    let mut items = Vec::new();
    while items.is_empty() || !input.is_empty() {
        let end = input.iter().position(|byte| *byte == b'|').ok_or(Stop::Invalid)?;
        items.push(tree.add(Node::Text(&input[..end]))?);
        input = &input[end + 1..];
        items.push(value(tree, &mut input, 1)?);
    }
    tree.add(Node::Map(items))
}

fn whole<'a>(tree: &mut Tree<'a>, mut input: &'a [u8]) -> Result<Id, Stop> {
    value(tree, &mut input, 0).and_then(|root| if input.is_empty() { Ok(root) } else { Err(Stop::Invalid) })
}

fn token<'a>(input: &mut &'a [u8]) -> Result<PhpToken<'a>, Stop> {
    let mut parser = PhpParser::new(input);
    let token = parser.read_token().map_err(|_| Stop::Invalid)?;
    *input = &input[parser.position()..];
    Ok(token)
}

fn value<'a>(tree: &mut Tree<'a>, input: &mut &'a [u8], depth: usize) -> Result<Id, Stop> {
    // The library does not know the enums of PHP 8.1: `E:11:"Suit:Hearts";`.
    if input.starts_with(b"E:") {
        let parts = Vec::from_iter(input.splitn(3, |byte| *byte == b'"'));
        let [_, name, [b';', rest @ ..]] = parts[..] else { return Err(Stop::Invalid) };
        *input = rest;
        return tree.add(Node::Name(b"", name));
    }
    let (class, state) = match token(input)? {
        PhpToken::Null => (None, Node::Word("null".to_owned())),
        PhpToken::Boolean(value) => (None, Node::Word(value.to_string())),
        PhpToken::Integer(value) => (None, Node::Word(value.to_string())),
        PhpToken::Float(value) => (None, Node::Word(format!("{value:?}"))),
        PhpToken::String(text) => (None, Node::Text(text.as_bytes())),
        PhpToken::Reference { id, .. } => (None, Node::Word(format!("<reference to value {id}>"))),
        PhpToken::Array { elements } => (None, members(tree, input, elements, depth, false)?),
        PhpToken::Object { class, properties } => (Some(class), members(tree, input, properties, depth, true)?),
        PhpToken::CustomObject { class, payload } => (Some(class), Node::Text(payload.as_bytes())),
        PhpToken::End => return Err(Stop::Invalid),
    };
    let state = tree.add(state)?;
    let Some(class) = class else { return Ok(state) };
    let class = tree.add(Node::Name(b"", class.as_bytes()))?;
    tree.add(Node::Object { class, arguments: None, state: vec![state] })
}

/// An array whose keys count from 0 becomes a list.
fn members<'a>(
    tree: &mut Tree<'a>,
    input: &mut &'a [u8],
    count: u32,
    depth: usize,
    is_object: bool,
) -> Result<Node<'a>, Stop> {
    let (mut items, mut is_list) = (Vec::new(), !is_object);
    for at in 0..count {
        let key = token(input)?;
        is_list &= key == PhpToken::Integer(at.into());
        items.push(tree.add(match key {
            PhpToken::Integer(index) => Node::Word(index.to_string()),
            PhpToken::String(name) if is_object => Node::Text(name.to_property().as_bytes()),
            PhpToken::String(name) => Node::Text(name.as_bytes()),
            _ => return Err(Stop::Invalid),
        })?);
        items.push(value(tree, input, descend(depth)?)?);
    }
    match token(input)? {
        PhpToken::End if is_list => Ok(Node::List(items.into_iter().skip(1).step_by(2).collect())),
        PhpToken::End => Ok(Node::Map(items)),
        _ => Err(Stop::Invalid),
    }
}
