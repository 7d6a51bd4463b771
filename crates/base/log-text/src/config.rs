//! `CONFIG`.

pub const REWRITTEN: &str = "CONFIG REWRITE executed with success.";

pub fn set_failed(name: &str) -> String {
    format!("Failed to apply the new {name}. The configuration is unchanged.")
}

/// Directives that were set and do nothing here.
pub fn in_vain(names: &[&str]) -> String {
    format!("These directives are accepted but have no effect: {}. See docs/reference/directives.md.", names.join(", "))
}

pub fn rewrite_failed(why: &str) -> String {
    format!("CONFIG REWRITE failed: {why}")
}

/// `CONFIG SET` has changed directives that are read only at startup.
pub fn needs_restart(names: &[&str]) -> String {
    format!(
        "The new value of {} takes effect only after a restart. Run CONFIG REWRITE or edit the configuration file to keep it.",
        names.join(", ")
    )
}
