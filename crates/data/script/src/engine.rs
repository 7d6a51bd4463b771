//! What scripts and functions see: three frozen images of the interpreter, shared by all threads.
//!
//! ```text
//!               KEYS ARGV   libraries   redis.call …   redis.breakpoint …   redis.register_function
//!   scripts         ✓           ✓             ✓                 ✓
//!   functions                   ✓             ✓                              only to say that it is not there
//!   loading                                                                              ✓
//! ```
//!
//! While a library is loaded it sees next to nothing, as on the peers: neither data nor `math`. So what it registers depends on
//! its text alone, and every server that loads it gets the same functions.

use std::sync::OnceLock;

use lua::{Constant, Globals, Image, Native, Sequence};

use crate::json::SharedJson;
use crate::server_table::{self, COMMON, DEBUGGING, LOG, NO_REGISTER, REGISTER};

/// What the server calls itself towards scripts.
#[derive(Clone, Copy, Debug)]
pub struct Product<'t> {
    /// `redis.REDIS_VERSION`: the Redis whose behaviour scripts may expect.
    pub redis_version: &'t str,
    /// `server.VALKEY_VERSION`.
    pub valkey_version: &'t str,
    /// `server.SERVER_NAME`.
    pub server_name: &'t str,
}

/// See the head of this file.
pub struct Engine {
    scripts: Image,
    /// The same with functions that are not safe; made when it is asked for.
    open: OnceLock<Image>,
    versions: [String; 3],
    pub(crate) functions: Image,
    pub(crate) loading: Image,
    /// Scripts and functions draw from one sequence, as in Redis.
    pub(crate) random: Sequence,
    pub(crate) script_json: SharedJson,
    pub(crate) function_json: SharedJson,
}

/// The table under its new name; `redis` is the same table.
const SERVER: &str = "server";

impl Engine {
    pub fn new(product: &Product<'_>) -> Self {
        let scripts = for_scripts(product);
        let versions = [product.redis_version, product.valkey_version, product.server_name].map(str::to_owned);

        let mut functions = Image::new(Globals::Frozen, &[]);
        functions.add_functions("", &[("pcall", server_table::pcall)]);
        add_server(&mut functions, SERVER, product, &[COMMON, LOG, NO_REGISTER]);
        // A library may keep the table that it is loaded with. On the peers that is not the one which its functions see.
        add_server(&mut functions, "loading", product, &[COMMON, LOG, REGISTER]);
        functions.replace_at_top(SERVER, "loading");

        let mut loading = Image::new(Globals::Frozen, &[]);
        loading.hide_globals();
        add_server(&mut loading, SERVER, product, &[LOG, REGISTER]);
        loading.forbid_unknown(SERVER);
        Engine {
            scripts,
            open: OnceLock::new(),
            versions,
            functions,
            loading,
            random: Sequence::default(),
            script_json: SharedJson::default(),
            function_json: SharedJson::default(),
        }
    }

    /// What scripts see; `is_open`: with functions by which they can change it.
    pub(crate) fn image(&self, is_open: bool) -> &Image {
        if !is_open {
            return &self.scripts;
        }
        self.open.get_or_init(|| {
            let [redis_version, valkey_version, server_name] = &self.versions;
            let mut image = for_scripts(&Product { redis_version, valkey_version, server_name });
            image.open();
            image
        })
    }
}

fn for_scripts(product: &Product<'_>) -> Image {
    let mut image = Image::new(Globals::Frozen, &["KEYS", "ARGV"]);
    image.add_functions("", &[("pcall", server_table::pcall)]);
    add_server(&mut image, SERVER, product, &[COMMON, LOG, DEBUGGING]);
    image
}

fn add_server(image: &mut Image, table: &str, product: &Product<'_>, functions: &[&[(&str, Native)]]) {
    for functions in functions {
        image.add_functions(table, functions);
        if functions.iter().any(|(name, _)| *name == "set_repl") {
            for (name, flags) in server_table::REPL_FLAGS {
                image.add_constant(table, name, Constant::Number(flags));
            }
        }
    }
    for (name, level) in server_table::LOG_LEVELS {
        image.add_constant(table, name, Constant::Number(level));
    }
    for (name, version) in [("REDIS_VERSION", product.redis_version), ("VALKEY_VERSION", product.valkey_version)] {
        image.add_constant(table, name, Constant::Text(version));
        image.add_constant(table, &format!("{name}_NUM"), Constant::Number(version_number(version)));
    }
    image.add_constant(table, "SERVER_NAME", Constant::Text(product.server_name));
    image.add_alias("redis", SERVER);
}

/// `7.2.4` as `0x00070204`.
fn version_number(version: &str) -> f64 {
    let mut parts = version.split('.').map(|part| part.parse::<u8>().unwrap_or(0));
    let mut next = || f64::from(parts.next().unwrap_or(0));
    next() * 65536.0 + next() * 256.0 + next()
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_are_numbers() {
        assert_eq!(super::version_number("7.2.4"), 459_268.0);
        assert_eq!(super::version_number("9.1.2"), 590_082.0);
    }
}
