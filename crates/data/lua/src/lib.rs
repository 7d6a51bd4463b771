//! A Lua 5.1 interpreter for short scripts inside a server with many threads.
//!
//! ```text
//!   Image (libraries)      one for all, in an Arc          handles  FROZEN | 0 …
//!     Script (compiled)    one for each text, in an Arc     … go on where those of the image end
//!       Run                one at a time in a Memory        handles 0 …, all gone at its end
//!         Host             borrowed for the run, answers `redis.call` and the like
//! ```
//!
//! - **An image** holds what all scripts see: the libraries, and functions and constants of the host. It is made once and
//!   never changes, so that threads share it without a lock.
//! - **A script** is compiled against an image, into a small value that never changes either. In the image's frozen globals
//!   `string.format` is a constant for the compiler.
//! - **A run** makes its values in arenas of its [`Memory`], addressed by 32-bit handles. Most runs end before a collector is
//!   needed: the arenas are emptied, and their memory serves the next run.
//! - **The host** is asked by functions of the image through [`Run::ask`]: see [`Host`].
//! - **A function library** is a script whose memory is kept: the first run registers functions ([`Run::keep_value`]), later
//!   ones call them ([`Run::call_function`]) with what the script left, as [`Memory::go_on`] shows it to them.
//!   [`Run::has_changed_state`] tells whether a call has written to any of that.
//!
//! A script can catch its own errors, including memory and depth limits. What it cannot catch is an interrupt
//! and the end that the host wants ([`Run::end`], [`Cause`]). No input leads to a panic, and recursion has bounds that half of the
//! stack of a thread (2 MiB) can bear.
//!
//! The language is 5.1 as in Redis and Valkey, tested against PUC Lua and against running servers (`tests/`): messages, the steps
//! of `table.sort`, and the order of `pairs` included (`table.rs`).
#![forbid(unsafe_code)]

mod changes;
mod closures;
mod code;
mod collect;
mod compiler;
mod coroutine;
mod debug;
mod errors;
mod host;
mod image;
mod lexer;
mod library;
mod limits;
mod machine;
mod number;
mod parser;
mod random;
mod run;
mod script;
mod slow;
mod strings;
mod syntax;
mod table;
mod tables;
mod value;

pub use debug::{Place, Wish};
pub use errors::SyntaxError;
pub use host::{Failure, Host, Kept, Memory, Task};
pub use image::{Constant, Globals, Image, Native};
pub use library::json::Settings as JsonSettings;
pub use library::pcall;
pub use limits::{Cause, NEVER};
pub use number::write_general as format_number;
pub use random::{Drawn, Random, Sequence};
pub use run::{Arguments, Run, Thrown};
pub use script::Script;
pub use value::{Kind, Value};
