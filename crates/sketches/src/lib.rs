//! Bloom and cuckoo filters, count-min sketches, top-k and t-digest.
#![forbid(unsafe_code)]

use command::family::Family;

/// What Redis ships as the module `bf`.
pub static FAMILY: Family = Family {
    module: "bf",
    version: 80200,
    libraries: &["redisbloom.so"],
    categories: &[],
    types: &[],
    rows: &[],
    handlers: &[],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_hold() {
        static ALL: &[&Family] = &[&FAMILY];
        command::family::install(ALL);
        conformance::local::check_pages(concat!(env!("CARGO_MANIFEST_DIR"), "/src"), commands::HANDLERS);
    }
}
