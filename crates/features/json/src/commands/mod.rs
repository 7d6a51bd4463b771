//! The handlers. Each file has a spec beside it.

mod arguments;
mod array;
mod del;
mod draft;
mod get;
mod inspect;
mod limits;
mod scalar;
mod set;

use command::binding::{Binding, Class, keys};

pub static HANDLERS: &[Binding] = &[
    keys("json.arrappend", array::arrappend),
    keys("json.arrindex", inspect::arrindex),
    keys("json.arrinsert", array::arrinsert),
    keys("json.arrlen", inspect::arrlen),
    keys("json.arrpop", array::arrpop),
    keys("json.arrtrim", array::arrtrim),
    keys("json.clear", del::clear),
    Binding { name: "json.debug|help", class: Class::Free, handler: inspect::debug_help },
    keys("json.debug|memory", inspect::debug_memory),
    keys("json.del", del::del),
    keys("json.forget", del::del),
    keys("json.get", get::get),
    keys("json.merge", set::merge),
    keys("json.mget", get::mget),
    keys("json.mset", set::mset),
    keys("json.numincrby", scalar::numincrby),
    keys("json.nummultby", scalar::nummultby),
    keys("json.objkeys", inspect::objkeys),
    keys("json.objlen", inspect::objlen),
    keys("json.resp", get::resp),
    keys("json.set", set::set),
    keys("json.strappend", scalar::strappend),
    keys("json.strlen", inspect::strlen),
    keys("json.toggle", scalar::toggle),
    keys("json.type", inspect::type_of),
];
