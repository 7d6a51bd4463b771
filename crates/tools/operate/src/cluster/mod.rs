//! `rubellite cluster`: makes a cluster match a layout.
//!
//! [`cluster_admin::apply`] decides everything. This module adds the command line, the connections, the clock and the output.

pub mod admin;
mod from;
pub(crate) mod network;
mod options;
mod plan;
mod print;
mod run;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use arguments::Arguments;
use client::os_text;
use cluster_admin::layout::Layout;

pub use self::options::GRAMMAR;
use crate::error::Error::Usage;
use crate::error::Result;

const MAX_LAYOUT_BYTES: u64 = 1 << 20;

pub(crate) fn main(arguments: Arguments) -> Result<()> {
    let (request, path) = options::read(arguments).map_err(Usage)?;
    let Some(path) = path else { return print::run(&request.access) };
    let layout = load(&path)?;
    match &request.from.member {
        Some(member) => from::run(&request, &layout, member),
        None => run::run(&request, &layout),
    }
}

pub(crate) fn load(path: &Path) -> Result<Layout> {
    read(path).map_err(|reason| Usage(format!("{}: {reason}", path.display())))
}

fn read(path: &Path) -> Result<Layout, String> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MAX_LAYOUT_BYTES + 1).read_to_end(&mut bytes));
    match read.map_err(|error| os_text(&error))? as u64 {
        ..=MAX_LAYOUT_BYTES => Layout::parse(&bytes),
        _ => Err("a layout can have at most 1 MB".to_owned()),
    }
}
