//! The oldest Rubellite release that can run beside this one, and what to do about an older node.
//!
//! The limit applies only to running nodes. Data and configuration files of every release still open.

/// The oldest release from which a rolling upgrade is supported.
pub const OLDEST: &str = "0.9.0";

/// Whether `version`, such as the value of `rubellite_version`, is older than [`OLDEST`]. Text that is not a version is not.
pub fn is_too_old(version: &str) -> bool {
    numbers(version).is_some_and(|version| Some(version) < numbers(OLDEST))
}

/// The sentence that ends every refusal of an older node. It has no final period.
pub fn advice() -> String {
    format!("Upgrade to {OLDEST} first, or stop all nodes and start them with the new release")
}

/// The three numbers of `MAJOR.MINOR.PATCH`, which may have a suffix after `-` or `+`.
fn numbers(version: &str) -> Option<[u32; 3]> {
    let mut parts = version.split(['.', '-', '+']).map(|part| part.parse().ok());
    Some([parts.next()??, parts.next()??, parts.next()??])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        for version in ["0.1.0", "0.8.0", "0.8.12", "0.8.0-rc.1"] {
            assert!(is_too_old(version), "{version}");
        }
        for version in [OLDEST, env!("CARGO_PKG_VERSION"), "0.10.0", "1.0.0", "", "0.8", "unknown"] {
            assert!(!is_too_old(version), "{version}");
        }
    }
}
