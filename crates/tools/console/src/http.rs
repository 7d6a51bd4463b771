//! The HTTP/1.1 server of the console and the metrics port: one request and one response per connection.
//!
//! [`Request`] and [`Response`] do no I/O; [`serve`] has the sockets and threads.

mod request;
mod response;
mod server;

pub use request::Request;
pub(crate) use request::{Parsed, parse};
pub use response::Response;
pub use server::{Port, Service, serve};
