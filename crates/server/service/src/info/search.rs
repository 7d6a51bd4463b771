//! `# Search`: the indexes of this server.

use std::borrow::Cow;
use std::fmt::Write;

use search_driver::{Search, Status};

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let search = Search::of(&page.server.features);
    let indexes = search.statuses();
    page.field("search_number_of_indexes", indexes.len());
    page.field("search_indexing", indexes.iter().filter(|(_, it)| it.progress.is_some()).count());
    page.field("search_used_memory_indexes", indexes.iter().map(|(_, it)| it.memory).sum::<usize>());
    page.field("search_open_cursors", search.open_cursors());
    // There may be thousands, so the line of a complete index allocates nothing and formats no fraction.
    let mut field = String::new();
    for (name, Status { documents, memory, failures, pending_vectors, progress, .. }) in indexes {
        field.replace_range(.., "search_index_");
        add_escaped(&mut field, &name);
        let progress = progress.map_or(Cow::from("1.0000"), |progress| format!("{progress:.4}").into());
        page.field(
            &field,
            format_args!("docs={documents},memory={memory},failures={failures},pending_vectors={pending_vectors},progress={progress}"),
        );
    }
}

/// Percent-encodes what would end a field's name or its line.
fn add_escaped(text: &mut String, name: &[u8]) {
    for &byte in name {
        if byte.is_ascii_graphic() && !b":%".contains(&byte) {
            text.push(byte.into());
        } else {
            _ = write!(text, "%{byte:02X}");
        }
    }
}
