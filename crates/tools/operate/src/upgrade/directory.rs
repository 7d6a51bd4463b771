//! A directory of `rubellite up`. The crate `topology` implements it, because it starts and stops those processes.

use std::path::Path;

use inspect::access::Access;

use crate::error::Result;

/// The default of `--dir`.
pub const DEFAULT: &str = "rubellite-topology";

/// While it is open, `up` and `down` leave it alone.
pub trait Directory {
    /// The name of each server, and how it is reached.
    fn servers(&self) -> Result<Vec<(String, Access)>>;

    /// Stops a server, and starts this program in its place.
    fn restart(&self, at: usize) -> Result<()>;
}

pub type OpenDirectory = fn(&Path) -> Result<Box<dyn Directory>>;
