//! Error texts without credentials. A store's reply may repeat the access key, and a URL's query may be a signature.

use std::error::Error;

use super::xml::element;

/// The values of the environment variables that may hold a cloud's secret.
fn secrets() -> Vec<String> {
    let is_secret = |name: &str| {
        ["AWS_", "AZURE_", "GOOGLE_", "SERVICE_ACCOUNT"].iter().any(|prefix| name.starts_with(prefix))
            && ["KEY", "SECRET", "TOKEN"].iter().any(|part| name.contains(part))
    };
    let variables = std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_secret));
    variables.filter_map(|(_, value)| value.into_string().ok()).filter(|value| !value.is_empty()).collect()
}

/// The error and its root cause, as one line.
pub fn describe(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let root = std::iter::successors(error.source(), |error| (*error).source()).last().map(ToString::to_string);
    if let Some(root) = root.filter(|root| !text.contains(root)) {
        text = format!("{text}: {root}");
    }
    redact(&text, secrets())
}

fn redact(text: &str, mut secrets: Vec<String>) -> String {
    let [code, message] = ["Code", "Message"].map(|name| element(text, name).unwrap_or_default());
    // Azure appends a request ID and the time.
    let message = message.lines().next().unwrap_or_default();
    let mut text = format!("{} {code} {message}", text.split(['<', '{']).next().unwrap_or_default());
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    for secret in secrets {
        text = text.replace(&secret, "***");
    }
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let without_login = |word: &str| match (word.split_once("://"), word.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, host))) => format!("{scheme}://{host}"),
        _ => word.to_owned(),
    };
    let words: Vec<String> = words.map(|word| without_login(word.split('?').next().unwrap_or_default())).collect();
    words.join(" ").chars().take(500).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn keys_queries_and_bodies_are_removed() {
        let text = "GET http://u:p@h/b?sig=abc as AKIA1\r\n403: <Error><Code>InvalidAccessKeyId</Code><Message>No AKIA1</Message><Key>AKIA2</Key>";
        assert_eq!(super::redact(text, vec!["AKIA1".into()]), "GET http://h/b as *** 403: InvalidAccessKeyId No ***");
    }
}
