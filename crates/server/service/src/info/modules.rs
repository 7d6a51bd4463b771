//! `# Modules`: the built-in families.

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    for family in command::family::all() {
        let (name, version) = (family.module, family.version);
        page.field("module", format!("name={name},ver={version},api=1,filters=0,usedby=[],using=[],options=[]"));
    }
}
