//! `# TLS`: which certificates are in use, and how long they are still valid.

use super::Page;

pub fn write(page: &mut Page<'_>) {
    let now = page.server.engine.now().0 / 1000;
    for (name, value) in page.server.host.certificates().fields(now) {
        page.field(&name, value);
    }
}
