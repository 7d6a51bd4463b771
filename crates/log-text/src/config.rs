//! `CONFIG`.

pub const REWRITTEN: &str = "CONFIG REWRITE executed with success.";

pub fn set_failed(name: &str) -> String {
    format!("The new {name} could not take effect. All settings stay as they were.")
}

/// Directives that were set and do nothing here.
pub fn in_vain(names: &[&str]) -> String {
    format!("No effect here, whatever they are set to: {}. docs/reference/directives.md says why.", names.join(", "))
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
