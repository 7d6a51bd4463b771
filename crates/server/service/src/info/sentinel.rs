//! `# Sentinel`: the monitored primaries, as the machine tells of them.

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let Some(watch) = page.server.features.get::<sentinel::driver::SentinelHost>() else { return };
    let text = watch.info(&page.server.handle());
    let lines = text.trim_prefix(b"# Sentinel\r\n");
    page.text.push_str(&String::from_utf8_lossy(lines));
}
