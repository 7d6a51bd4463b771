//! A trend as the console shows it.

use crate::timeline::Weight;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub weight: Weight,
    /// The servers that it is true of; none for the group as a whole.
    pub places: Vec<String>,
    pub text: String,
    pub help: String,
}

/// Bytes for people.
pub fn size(bytes: f64) -> String {
    let units = ["B", "KB", "MB", "GB", "TB"];
    let step = if bytes >= 1.0 { ((bytes.ln() / 1024_f64.ln()) as usize).min(4) } else { 0 };
    let value = bytes / 1024_f64.powi(step as i32);
    if value < 10.0 && step > 0 { format!("{value:.1} {}", units[step]) } else { format!("{value:.0} {}", units[step]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_a_unit() {
        assert_eq!(
            (size(0.0), size(1536.0), size(20.0 * 1024.0 * 1024.0)),
            ("0 B".into(), "1.5 KB".into(), "20 MB".into())
        );
    }
}
