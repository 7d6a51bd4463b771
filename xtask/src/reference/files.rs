//! `docs/reference/files.md`, from the registry of state files.

use statefile::{Format, Identity, OnDamage, StateFile};

use super::{header, row};

const INTRODUCTION: &str = "\
# State files

Besides its data in `dump.rdb` and `appendonlydir`, a server keeps these files. They are in `dir`, or beside the file that they are named after.
Only a file with a checksum is certain to be recognised as damaged. [Formats on disk](formats.md) specifies their contents.
It also lists the [data files that a server sets aside](formats.md#files-that-are-set-aside), such as `damaged-files` and `aof-tail.cut`.

Before you start a copied or restored directory, run [`rubellite reset-identity`](cli.md#reset-identity), which resets the files marked in the last
column.

";

pub fn page() -> String {
    let columns = ["File", "Feature", "Contents", "Checksum", "If it is missing", "If it is damaged", "Reset"];
    INTRODUCTION.to_owned() + &header(&columns) + &statefile::ALL.iter().copied().map(line).collect::<String>()
}

fn line(file: &StateFile) -> String {
    let on_damage = match file.on_damage {
        OnDamage::Warn => "The same, with a warning".to_owned(),
        OnDamage::Restore(copy) => format!("It is restored from `{}`, with a warning", copy.name),
        OnDamage::Exit => "The server does not start".to_owned(),
        OnDamage::Tolerate => "What cannot be read counts as missing".to_owned(),
        OnDamage::Ignore => "It is not read".to_owned(),
    };
    let reset = match file.identity {
        Identity::None => "No",
        Identity::Directory => "Yes",
        Identity::Node => "Unless `--keep-node-id`",
    };
    let checksum = if file.format == Format::Plain { "No" } else { "Yes" };
    row(&[&format!("`{}`", file.name), file.feature, file.contents, checksum, file.if_lost, &on_damage, reset])
}
