//! Property tests: the stored form, with all its page sizes, behaves as `serde_json::Value` does.

use proptest::prelude::*;
use serde_json::{Value, json};
use structures::defrag::{Cursor, Defrag, MoveAll};
use value::extension::DataType;

use crate::document::Document;
use crate::parse::parse;
use crate::path::{Budget, Path};
use crate::print::compact;
use crate::store::Node;

fn node(model: &Value) -> Node {
    parse(model.to_string().as_bytes()).expect("valid").value
}

/// Compares as text, in which the order of members counts.
fn assert_same(stored: &Node, model: &Value) {
    let printed: Value = serde_json::from_slice(&compact(stored.get())).expect("valid");
    assert_eq!(printed.to_string(), model.to_string());
}

fn name() -> impl Strategy<Value = String> {
    prop_oneof![20 => "[abc]", 20 => (0..300).prop_map(|n| format!("k{n}")), 1 => Just("n".repeat(2500))]
}

/// Values on both sides of each limit of the packed form.
fn model() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        (-70..70).prop_map(|n| json!(f64::from(n) / 4.0)),
        "(?s).{0,20}".prop_map(Value::from),
        (0..1500usize).prop_map(|len| json!("s".repeat(len))),
        (0..400).prop_map(|len| Value::from_iter(0..len)),
        (0..100).prop_map(|len| Value::from_iter((0..len).map(|n| (format!("k{n}"), n)))),
    ];
    leaf.prop_recursive(3, 16, 5, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            prop::collection::vec((name(), inner), 0..5).prop_map(Value::from_iter),
        ]
    })
}

fn children(model: &Value) -> Vec<&Value> {
    match model {
        Value::Array(elements) => elements.iter().collect(),
        Value::Object(members) => members.values().collect(),
        _ => Vec::new(),
    }
}

/// Follows the choices as far as there are children.
fn descend<'a>(mut model: &'a mut Value, choices: &[usize]) -> (&'a mut Value, Vec<usize>) {
    let mut location = Vec::new();
    for choice in choices {
        let Some(at) = choice.checked_rem(children(model).len()) else { break };
        location.push(at);
        model = match model {
            Value::Object(members) => members.values_mut().nth(at).expect("in range"),
            array => &mut array[at],
        };
    }
    (model, location)
}

/// One edit of both forms, which depends on the type of the value.
fn edit(stored: &mut Node, model: &mut Value, (action, at, count): (u8, usize, usize), name: &str, new: &Value) {
    let len = children(model).len();
    let range = at % (len + 1)..(at % (len + 1) + count).min(len);
    match (action, model) {
        (0..3, Value::Array(elements)) => {
            stored.insert(range.start, node(new));
            elements.insert(range.start, new.clone());
        }
        (3, Value::Array(elements)) => {
            stored.remove(range.clone());
            elements.drain(range);
        }
        (0..3, Value::Object(members)) => {
            match stored.get().children().and_then(|stored| stored.member(name.as_bytes())).map(|(at, _)| at) {
                Some(at) => stored.update(&[at], |old| *old = node(new)),
                None => stored.push(name.as_bytes(), node(new)),
            }
            members.insert(name.to_owned(), new.clone());
        }
        (3, Value::Object(members)) => {
            stored.remove(range.clone());
            let mut positions = 0..;
            members.retain(|_, _| !range.contains(&positions.next().expect("endless")));
        }
        (0..4, Value::String(text)) => {
            stored.append(name.as_bytes());
            text.push_str(name);
        }
        (_, model) => {
            *stored = node(new);
            *model = new.clone();
        }
    }
}

fn with_descendants(model: &Value) -> Vec<&Value> {
    std::iter::once(model).chain(children(model).into_iter().flat_map(with_descendants)).collect()
}

/// The selectors that [`select`] knows.
const SELECTORS: [&str; 6] = ["[*]", "['a','k70']", "[-1]", "[1:200:7]", "[::-3]", "[?(@>=50)]"];

fn select<'a>(selector: &str, model: &'a Value) -> Vec<&'a Value> {
    let elements = model.as_array().into_iter().flatten();
    match selector {
        "[*]" => children(model),
        "['a','k70']" => model.get("a").into_iter().chain(model.get("k70")).collect(),
        "[-1]" => elements.rev().take(1).collect(),
        "[1:200:7]" => elements.take(200).skip(1).step_by(7).collect(),
        "[::-3]" => elements.rev().step_by(3).collect(),
        _ => children(model).into_iter().filter(|child| child.as_f64().is_some_and(|n| n >= 50.0)).collect(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn edits_match_the_model_and_leave_clones_alone(
        mut model in model(),
        steps in prop::collection::vec(
            (prop::collection::vec(0..1000usize, 0..3), (0..5u8, 0..1000usize, 0..150usize), name(), model()),
            1..25,
        ),
    ) {
        let (mut stored, mut clones) = (node(&model), Vec::new());
        for (choices, action, name, new) in &steps {
            if action.1 % 2 == 0 {
                clones.push((stored.clone(), model.clone()));
            }
            let (target, location) = descend(&mut model, choices);
            stored.update(&location, |stored| edit(stored, target, *action, name, new));
        }
        assert_same(&stored, &model);
        clones.iter().for_each(|(stored, model)| assert_same(stored, model));
    }

    #[test]
    fn paths_match_the_model(model in model(), segments in prop::collection::vec((any::<bool>(), 0..SELECTORS.len()), 0..3)) {
        let (mut text, mut expected) = ("$".to_owned(), vec![&model]);
        for (is_recursive, selector) in segments {
            text += &format!("{}{}", if is_recursive { ".." } else { "" }, SELECTORS[selector]);
            if is_recursive {
                expected = expected.into_iter().flat_map(with_descendants).collect();
            }
            expected = expected.into_iter().flat_map(|value| select(SELECTORS[selector], value)).collect();
        }
        let (stored, path) = (node(&model), Path::parse(text.as_bytes()).expect("valid"));
        let values = path.values(stored.get(), &mut Budget::new(stored.get(), text.len())).expect("within the budget");
        assert_eq!(values.len(), expected.len(), "{text}");
        values.iter().zip(expected).for_each(|(value, model)| assert_same(&value.cloned(), model));
    }

    #[test]
    fn a_repeated_name_keeps_its_position(members in prop::collection::vec((name(), model()), 0..120)) {
        let entries: Vec<_> = members.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect();
        let stored = parse(format!("{{{}}}", entries.join(",")).as_bytes()).expect("valid").value;
        assert_same(&stored, &Value::from_iter(members));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn trees_of_several_levels_grow_and_shrink() {
    let mut model = json!([Value::from_iter(0..200_000), Value::from_iter((0..40_000).map(|n| (format!("k{n}"), n)))]);
    let mut stored = node(&model);
    for step in 0..4000usize {
        let (side, at) = (usize::from(step % 16 == 0), if step % 4 == 1 { 777 } else { step * 7919 });
        let action = (if step % 3 == 0 && at != 777 { 3 } else { 0 }, at, step % 150);
        let name = format!("k{}", step * 31 % 60_000);
        stored.update(&[side], |stored| edit(stored, &mut model[side], action, &name, &json!("x".repeat(step % 700))));
    }
    assert_same(&stored, &model);
    for side in 0..2 {
        stored.update(&[side], |stored| edit(stored, &mut model[side], (3, 0, usize::MAX), "", &Value::Null));
    }
    assert_same(&stored, &json!([[], {}]));
    assert!(stored.get().memory() < 2000);
}

#[test]
fn defragmentation_resumes_and_skips_what_is_shared() {
    let model =
        json!({ "rows": Value::from_iter((0..50).map(|_| Value::from_iter(0..500))), "text": "t".repeat(5000) });
    let mut document = Document(node(&model));
    let pass = |document: &mut Document, budget| {
        let (mut cursor, mut hits) = (Some(Cursor::default()), 0);
        while let Some(from) = cursor {
            let mut defrag = Defrag::new(&MoveAll, from, budget);
            document.defrag(&mut defrag);
            (cursor, hits) = (defrag.cursor(), hits + defrag.hits);
        }
        hits
    };
    let (memory, at_once) = (document.memory(), pass(&mut document, u64::MAX));
    assert!(at_once > 500, "{at_once}");
    assert_eq!(pass(&mut document, 5), at_once);
    assert_eq!(document.memory(), memory);
    let clone = document.clone();
    assert_eq!(pass(&mut document, 5), 0);
    assert_same(&clone.0, &model);
}
