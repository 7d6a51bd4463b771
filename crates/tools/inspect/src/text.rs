//! Text for people, for shells and for programs, out of what strangers have written and of numbers.

/// Text as it can be shown on any terminal: what would move the cursor, change colours or the direction of writing is spelled
/// out.
pub fn shown(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        let hides =
            matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}');
        match u32::from(c) {
            code if c.is_control() && code < 0x100 => out.push_str(&format!("\\x{code:02x}")),
            code if hides => out.push_str(&format!("\\u{{{code:x}}}")),
            _ => out.push(c),
        }
    }
    out
}

/// Bytes of a server as text that can be shown.
pub fn shown_bytes(text: &[u8]) -> String {
    shown(&String::from_utf8_lossy(text))
}

/// The beginning of a text, if it is too long for its place.
pub fn shortened(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some(_) => text.chars().take(most.saturating_sub(1)).chain(['…']).collect(),
        None => text.to_owned(),
    }
}

/// The first few of a list, and the number of the others.
pub fn listed(items: &[String]) -> String {
    const MOST: usize = 4;
    match items.split_at_checked(MOST) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} others", first.join(", "), rest.len()),
        _ => items.join(", "),
    }
}

/// One word of a shell script.
pub fn quote(word: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(word).expect("only a NUL is an error").into_owned()
}

/// One word of a command line that is printed for the user to run.
pub fn shell_word(word: &str) -> String {
    quote(&shown(word))
}

/// Bytes as people say them, in at most six columns: `512`, `1.2K`, `340M`, `12G`.
pub fn bytes(count: i64) -> String {
    let mut value = count.max(0) as f64;
    for unit in ["", "K", "M", "G", "T"] {
        if value < 999.5 {
            return match unit {
                "" => format!("{value:.0}"),
                _ if value < 9.95 => format!("{value:.1}{unit}"),
                _ => format!("{value:.0}{unit}"),
            };
        }
        value /= 1024.0;
    }
    format!("{value:.0}P")
}

/// A number with its thousands apart; large ones shortened: `12,345`, `1.2M`.
pub fn count(number: f64) -> String {
    match number {
        n if n >= 99_999_500.0 => format!("{:.0}M", n / 1e6),
        n if n >= 999_999.5 => format!("{:.1}M", n / 1e6),
        n if n >= 999.5 => {
            let whole = n.round() as u64;
            format!("{},{:03}", whole / 1000, whole % 1000)
        }
        n if n > 0.0 && n < 9.95 && (n - n.round()).abs() >= 0.05 => format!("{n:.1}"),
        n => format!("{:.0}", n.max(0.0)),
    }
}

/// So many of something: `1 key`, `12,345 keys`.
pub fn several(number: i64, what: &str) -> String {
    format!("{} {what}{}", count(number as f64), if number == 1 { "" } else { "s" })
}

/// A span of time in its two largest units: `3 d 4 h`, `12 s`.
pub fn span(seconds: i64) -> String {
    let seconds = seconds.max(0);
    let (days, hours, minutes) = (seconds / 86400, seconds / 3600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, _) => format!("{minutes} min"),
        (0, _, 0) => format!("{hours} h"),
        (0, ..) => format!("{hours} h {minutes} min"),
        (_, 0, _) => format!("{days} d"),
        _ => format!("{days} d {hours} h"),
    }
}

/// Microseconds: `85 µs`, `1.2 ms`, `3.4 s`.
pub fn micros(count: f64) -> String {
    match count {
        n if n < 999.5 => format!("{n:.0} µs"),
        n if n < 9_950.0 => format!("{:.1} ms", n / 1e3),
        n if n < 999_500.0 => format!("{:.0} ms", n / 1e3),
        n => format!("{:.1} s", n / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strangers_text_stays_text() {
        assert_eq!(shown("a\x1b[2Jb\r\n"), r"a\x1b[2Jb\x0d\x0a");
        assert_eq!(shown("\u{202e}evil\u{9b}1m"), r"\u{202e}evil\x9b1m");
        assert_eq!(shown("Grüße 世界"), "Grüße 世界");
        assert_eq!(shown_bytes(b"\xff\x00"), "\u{fffd}\\x00");
        assert_eq!(shell_word("db-1.example:7000"), "db-1.example:7000");
        assert_eq!(shell_word("x; rm -rf ~"), "'x; rm -rf ~'");
        assert_eq!(shell_word("it's"), r#""it's""#);
        assert_eq!(shell_word(""), "''");
        assert_eq!((shortened("abcd", 4), shortened("abcde", 4)), ("abcd".to_owned(), "abc…".to_owned()));
    }

    #[test]
    fn numbers_are_short() {
        assert_eq!([1, 2000].map(|number| several(number, "key")), ["1 key", "2,000 keys"]);
        let sizes = [0, 1023, 1024, 10 << 10, 1 << 20, 5 << 30, i64::MAX].map(bytes);
        assert_eq!(sizes, ["0", "1.0K", "1.0K", "10K", "1.0M", "5.0G", "8192P"]);
        let counts = [0.0, 0.33, 3.0, 12.4, 999.7, 12_345.0, 1_234_567.0, 2e9].map(count);
        assert_eq!(counts, ["0", "0.3", "3", "12", "1,000", "12,345", "1.2M", "2000M"]);
        assert_eq!(
            [5, 60, 3600, 3660, 90_000, 86_400].map(span),
            ["5 s", "1 min", "1 h", "1 h 1 min", "1 d 1 h", "1 d"]
        );
        assert_eq!([85.0, 1234.0, 20_000.0, 3.4e6].map(micros), ["85 µs", "1.2 ms", "20 ms", "3.4 s"]);
    }
}
