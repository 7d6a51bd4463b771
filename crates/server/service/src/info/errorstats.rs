//! `# Errorstats`: error replies by their code.
//!
//! Scripts choose their own codes, so a code may hold any bytes. Each field name appears once, because each becomes a metric
//! series, and Prometheus rejects duplicates.

use std::collections::BTreeMap;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for (code, count) in page.server.stats.error_codes() {
        *counts.entry(field_name(&code)).or_default() += count;
    }
    for (name, count) in counts {
        page.field(&name, format_args!("count={count}"));
    }
}

/// Bytes that are not UTF-8 become `\xNN`. The separators of INFO become `_`, as in Redis.
fn field_name(code: &[u8]) -> String {
    let mut name = "errorstat_".to_owned();
    for chunk in code.utf8_chunks() {
        name.push_str(&chunk.valid().replace([':', '#', '\r', '\n'], "_"));
        name.push_str(&chunk.invalid().escape_ascii().to_string());
    }
    name
}

#[cfg(test)]
mod tests {
    use crate::testing::Node;

    #[test]
    fn every_code_has_one_metric_series() {
        let node = Node::start("");
        for code in [&b"E\xff"[..], b"E\xfe", b"E\\xfe", b"A", b"A:,count=7,"] {
            node.server.stats.counters[0].note_error(code);
        }
        let page = crate::info::metrics::page(node.server, false);
        let series: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("redis_errors_total")).collect();
        assert_eq!(
            series,
            [r#"{err="A"} 1"#, r#"{err="A_,count=7,"} 1"#, r#"{err="E\\xfe"} 2"#, r#"{err="E\\xff"} 1"#]
        );
    }
}
