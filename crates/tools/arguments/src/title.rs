//! A tool's command line as `ps` may show it.

use std::ffi::OsString;

use config::redact::{REDACTED, has_userinfo};

/// The words with their passwords replaced, if there are any.
pub fn without_passwords(words: impl Iterator<Item = OsString>) -> Option<String> {
    let takes_password = |word: &str| word == "-a" || word.starts_with("--") && word.ends_with("-pass");
    let words = Vec::from_iter(words.map(|word| word.to_string_lossy().into_owned()));
    let mut shown = words.clone();
    for (at, word) in words.iter().enumerate().skip(1) {
        let is_attached = word.split_once('=').is_some_and(|(flag, _)| takes_password(flag));
        if is_attached || takes_password(&words[at - 1]) || has_userinfo(word.as_bytes()) {
            shown[at] = String::from_utf8_lossy(REDACTED).into_owned();
        }
    }
    (shown != words).then(|| shown.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_line_with_a_password_is_replaced() {
        let title = |line: &str| without_passwords(line.split(' ').map(OsString::from));
        for line in ["-a X", "--pass X", "--sentinel-pass X", "--cluster-from-pass X", "-u redis://me:X@db"] {
            let flag = line.split(' ').next().unwrap();
            assert_eq!(title(&format!("cli {line} -p 1")), Some(format!("cli {flag} (redacted) -p 1")));
        }
        assert_eq!(title("top --pass=X db").as_deref(), Some("top (redacted) db"));
        assert_eq!(title("cli --askpass -u redis://db"), None);
    }
}
