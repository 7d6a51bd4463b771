//! Details of Lua 5.1 as Valkey has it: long chains of operators, as programs generate them, and oddities of the libraries.

use lua::{Globals, Image, Memory, Script, Task};

fn number(text: &str) -> Option<f64> {
    let image = Image::new(Globals::Own, &[]);
    let script = Script::compile(&image, text.as_bytes(), b"script").unwrap();
    Memory::default().run(Task::new(&image, &script), |run| run.main().unwrap().as_number())
}

fn chain(count: usize, operator: &str, operand: impl Fn(usize) -> String) -> String {
    Vec::from_fn(count, operand).join(operator)
}

#[test]
fn conditions_have_any_number_of_operands() {
    let any = chain(5000, " or ", |n| format!("id == {n}"));
    assert_eq!(number(&format!("local id = 4999 if {any} then return 1 end return 0")), Some(1.0));
    assert_eq!(number(&format!("local id = 5000 return ({any}) and 1 or 0")), Some(0.0));
    let lookup = chain(5000, " or ", |n| format!("id == {n} and {}", 2 * n));
    assert_eq!(number(&format!("local id = 4000 return {lookup}")), Some(8000.0));
    let all = chain(5000, " and ", |n| format!("id ~= {n}"));
    assert_eq!(number(&format!("local id = -1 return {all} and 7")), Some(7.0));
}

#[test]
fn sums_have_any_number_of_terms() {
    let sum = chain(5000, " + ", |n| format!("t[1] * {n} - x"));
    assert_eq!(number(&format!("local t, x = {{2}}, 1 x = {sum} return x")), Some(5000.0 * 4998.0));
}

#[test]
fn fields_and_methods_follow_each_other_in_one_register() {
    let object = "local o = {n = 0} o.o = o function o:add(by) self.n = self.n + by return self end";
    assert_eq!(number(&format!("{object} return o{}.n", ":add(2).o".repeat(140))), Some(280.0));
}

#[test]
fn math_mod_has_the_sign_of_the_dividend() {
    assert_eq!((number("return math.mod(-7, 3)"), number("return math.mod(7, -3)")), (Some(-1.0), Some(1.0)));
}

#[test]
fn a_pattern_ends_at_a_zero_byte_unless_it_is_plain_text() {
    assert_eq!(number(r"return #string.match('a\0b', 'a\0.')"), Some(1.0));
    assert_eq!(number(r"return (string.find('aa\0.', 'a\0.'))"), Some(2.0));
}
