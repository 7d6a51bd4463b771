//! JSON strings that are safe to show in a terminal.

/// A string of JSON with its quotes. No control character stays itself, so that a terminal may show the document.
pub fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            control if control.is_control() => out.push_str(&format!("\\u{:04x}", u32::from(control))),
            other => out.push(other),
        }
    }
    out.push('"');
    out
}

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
    fn what_would_end_a_string_or_move_a_cursor_is_escaped() {
        assert_eq!(quoted("a\"\\\n\t\u{1b}\u{7f}\u{9b}é"), r#""a\"\\\n\t\u001b\u007f\u009bé""#);
        assert_eq!(printable("[\"\u{7f}\u{9b}é\"]"), r#"["\u007f\u009bé"]"#);
        assert_eq!(quoted(""), "\"\"");
    }
}
