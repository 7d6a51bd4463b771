//! `cjson.new`: another table of the same functions, with settings of its own.
//!
//! The settings lie in a table that only these functions have, so that they go when nobody uses them any more. Around
//! each call they take the place of the run's.

use super::JSON_STEP;
use super::json::{Choice, FUNCTIONS, Settings};
use crate::closures::NATIVE;
use crate::run::{Arguments, Run, Thrown};
use crate::value::Value;

pub fn new(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    let settings = run.make_table(10, 0);
    store(run, settings, Settings::default());
    let instance = run.make_table(0, FUNCTIONS.len() + 3);
    for (number, &(name, _)) in FUNCTIONS.iter().enumerate() {
        let closure = run.closures.make(NATIVE + JSON_STEP, run.globals);
        run.closures.capture(closure, settings);
        run.closures.capture(closure, Value::number(number as f64));
        run.set_field(instance, name, Value::closure(closure));
    }
    run.set_field(instance, "null", Value::NULL);
    for (name, text) in [("_NAME", "cjson"), ("_VERSION", "2.1.0")] {
        let text = run.strings.make_shared(text.as_bytes());
        run.set_field(instance, name, text);
    }
    run.give(arguments, instance)
}

/// One of the functions of an instance.
pub fn step(run: &mut Run, arguments: Arguments) -> Result<usize, Thrown> {
    let upvalues = run.closures.get(run.stack[arguments.base - 1].handle()).upvalues as usize;
    let (settings, number) = (run.closures.upvalue(upvalues), run.closures.upvalue(upvalues + 1).as_f64() as usize);
    let own = load(run, settings);
    let outside = std::mem::replace(&mut run.json, own);
    let result = FUNCTIONS[number].1(run, arguments);
    let after = std::mem::replace(&mut run.json, outside);
    if after != own {
        store(run, settings, after);
    }
    result
}

fn store(run: &mut Run, table: Value, settings: Settings) {
    let choice = |choice| f64::from(choice as u8);
    let values = [
        choice(settings.decode_invalid),
        settings.decode_depth.into(),
        choice(settings.encode_invalid),
        settings.encode_depth.into(),
        choice(settings.keep_buffer),
        settings.precision.into(),
        choice(settings.convert_sparse),
        settings.sparse_ratio.into(),
        settings.sparse_safe.into(),
        choice(settings.marks_arrays),
    ];
    for (at, value) in values.into_iter().enumerate() {
        run.set_element(table, at + 1, Value::number(value));
    }
}

fn load(run: &Run, table: Value) -> Settings {
    let number = |index| run.element(table, index).as_f64() as i32;
    let choice = |index| match number(index) {
        0 => Choice::Off,
        1 => Choice::On,
        _ => Choice::Null,
    };
    Settings {
        decode_invalid: choice(1),
        decode_depth: number(2),
        encode_invalid: choice(3),
        encode_depth: number(4),
        keep_buffer: choice(5),
        precision: number(6),
        convert_sparse: choice(7),
        sparse_ratio: number(8),
        sparse_safe: number(9),
        marks_arrays: choice(10),
    }
}
