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
use command::context::{Context, Done};

use crate::change::Log;

/// The handler of a write, which adds its changes to the log if there is one.
type Write = fn(&mut Context<'_, '_>, Option<&Log>) -> Done;

macro_rules! handlers {
    (reads: [$($read:expr,)*], writes: [$($name:literal => $write:path,)*],) => {
        pub static HANDLERS: &[Binding] = &[$($read,)* $(keys($name, |ctx| $write(ctx, None)),)*];

        /// The handler of a write command, in the form that can log its changes.
        pub fn logging_handler(command: &str) -> Option<Write> {
            match command {
                $($name => Some($write),)*
                _ => None,
            }
        }
    };
}

handlers! {
    reads: [
        Binding { name: "json.debug|help", class: Class::Free, handler: inspect::debug_help },
        keys("json.arrindex", inspect::arrindex),
        keys("json.arrlen", inspect::arrlen),
        keys("json.debug|memory", inspect::debug_memory),
        keys("json.get", get::get),
        keys("json.mget", get::mget),
        keys("json.objkeys", inspect::objkeys),
        keys("json.objlen", inspect::objlen),
        keys("json.resp", get::resp),
        keys("json.strlen", inspect::strlen),
        keys("json.type", inspect::type_of),
    ],
    writes: [
        "json.arrappend" => array::arrappend,
        "json.arrinsert" => array::arrinsert,
        "json.arrpop" => array::arrpop,
        "json.arrtrim" => array::arrtrim,
        "json.clear" => del::clear,
        "json.del" => del::del,
        "json.forget" => del::del,
        "json.merge" => set::merge,
        "json.mset" => set::mset,
        "json.numincrby" => scalar::numincrby,
        "json.nummultby" => scalar::nummultby,
        "json.set" => set::set,
        "json.strappend" => scalar::strappend,
        "json.toggle" => scalar::toggle,
    ],
}
