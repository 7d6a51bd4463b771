//! Builds replies for tests.

use resp::Value;

/// An array of the words of `text`: integers where they are numbers, otherwise bulk strings. `|` stands for a space.
pub fn words(text: &str) -> Value {
    let word = |word: &str| word.parse().map_or_else(|_| Value::Bulk(word.replace('|', " ").into()), Value::Integer);
    Value::Array(text.split(' ').map(word).collect())
}
