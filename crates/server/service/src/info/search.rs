//! `# Search`: the indexes of this server.

use search_driver::{Search, Status};

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let search = Search::of(&page.server.features);
    let indexes = search.statuses();
    page.field("search_number_of_indexes", indexes.len());
    page.field("search_indexing", indexes.iter().filter(|(_, it)| it.progress.is_some()).count());
    page.field("search_used_memory_indexes", indexes.iter().map(|(_, it)| it.memory).sum::<usize>());
    page.field("search_open_cursors", search.open_cursors());
    for (name, Status { documents, memory, failures, pending_vectors, progress, .. }) in indexes {
        let progress = progress.unwrap_or(1.0);
        page.field(
            &format!("search_index_{}", escaped(&name)),
            format!("docs={documents},memory={memory},failures={failures},pending_vectors={pending_vectors},progress={progress:.4}"),
        );
    }
}

/// Percent-encodes what would end a field's name or its line.
fn escaped(name: &[u8]) -> String {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b":%".contains(&byte);
    name.iter()
        .map(|&byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}
