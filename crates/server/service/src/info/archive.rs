//! `# Archive`: continuous backups. The section is absent without `archive-url`.

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let Some(archive) = page.server.features.get::<archive::driver::Archive>() else { return };
    for (name, value) in archive.fields(&page.control) {
        page.field(name, value);
    }
}
