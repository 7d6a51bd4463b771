//! What `--version` prints under the name of a Redis or Valkey program.
//!
//! Installers and test fixtures compare the first number, or the one after `v=`, with releases of that product. So the
//! compatible version comes first, and Rubellite's own follows in parentheses.

use std::ffi::OsStr;
use std::path::Path;

use platform::product::{COMPATIBLE_VALKEY, COMPATIBLE_VERSION};

const OWN: &str = env!("CARGO_PKG_VERSION");

/// What follows the version in the line of a server or a file checker.
pub const BUILD: &str = "sha=00000000:0 malloc=jemalloc bits=64 build=0";

/// The product whose programs a name belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    Redis,
    Valkey,
}

/// The line of a client that is called by this name, such as `redis-cli` or `rubellite cli`.
pub fn client_line(name: &str) -> String {
    match Product::of(name.as_ref()) {
        Some(product) => format!("{name} {} (rubellite {OWN})", product.version()),
        None => format!("{name} {OWN}"),
    }
}

impl Product {
    /// By a program's name, which may have a path. `None` for Rubellite's own names.
    pub fn of(program: &OsStr) -> Option<Product> {
        match Path::new(program).file_name()?.to_str()?.split_once('-')?.0 {
            "redis" => Some(Product::Redis),
            "valkey" => Some(Product::Valkey),
            _ => None,
        }
    }

    /// The line of a server or a file checker, such as `Redis server v=8.2.0 sha=… (rubellite 0.7.0)`.
    pub fn server_line(self, name: &str) -> String {
        format!("{name} v={} {BUILD} (rubellite {OWN})", self.version())
    }

    fn version(self) -> &'static str {
        match self {
            Product::Redis => COMPATIBLE_VERSION,
            Product::Valkey => COMPATIBLE_VALKEY,
        }
    }
}
