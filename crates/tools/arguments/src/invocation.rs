//! The command that starts a program, for usage texts and examples.

use std::ffi::OsString;

/// What the user typed to start `program`: a link's name (`redis-cli`), or the binary and its subcommand (`rubellite cli`).
/// `args` begins with the name that the process was started by.
pub fn invocation(args: &[OsString], program: &str) -> String {
    let name = args.first().map_or_default(|name| name.to_string_lossy());
    if name.ends_with(program) { name.into_owned() } else { format!("{name} {program}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_subcommand_is_added_unless_the_name_selects_the_program() {
        assert_eq!(invocation(&["rubellite".into()], "check-rdb"), "rubellite check-rdb");
        assert_eq!(invocation(&["bin/redis-check-rdb".into()], "check-rdb"), "bin/redis-check-rdb");
    }
}
