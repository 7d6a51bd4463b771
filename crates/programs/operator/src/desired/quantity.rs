//! Kubernetes quantities, such as `4Gi` and `500M`.

/// A positive number of bytes.
pub fn bytes(text: &str) -> Option<u64> {
    let (digits, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let power = |base: f64, units: [&str; 7]| Some(base.powi(units.iter().position(|known| *known == unit)? as i32));
    let factor =
        power(1024.0, ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"]).or(power(1000.0, ["", "k", "M", "G", "T", "P", "E"]));
    let bytes = digits.parse::<f64>().ok()? * factor.or((unit == "m").then_some(0.001))?;
    (1.0..i64::MAX as f64).contains(&bytes).then_some(bytes as u64)
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn units() {
        assert_eq!(["1.5Ki", "2M", "1e3", "7", "2500m"].map(bytes), [1536, 2_000_000, 1000, 7, 2].map(Some));
        assert_eq!(["", "4GB", "-1", "512m", "inf", "9Ei", "1é"].map(bytes), [None; 7]);
    }
}
