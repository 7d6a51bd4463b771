//! JSON that is safe to show in a terminal.

/// Escapes DEL and the C1 control characters in a compact JSON document. JSON allows them, but terminals interpret them.
pub fn printable(document: &str) -> String {
    let mut out = String::with_capacity(document.len());
    for letter in document.chars() {
        if letter.is_control() { out.push_str(&format!("\\u{:04x}", u32::from(letter))) } else { out.push(letter) }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("[\"\u{7f}\u{9b}é\"]"), r#"["\u007f\u009bé"]"#);
    }
}
