//! Computes `RUBELLITE_SOURCE_ID`, a fingerprint of the source code. It is the same for every build of the same source, whatever the
//! compiler and the CPU, so `rubellite upgrade` can tell releases apart on any host.

use std::path::{Path, PathBuf};
use std::{fs, io};

fn main() -> io::Result<()> {
    let sources = entries(Path::new(".."))?.into_iter().map(|krate| krate.join("src")).filter(|src| src.is_dir());
    let mut hash = 0xcbf2_9ce4_8422_2325;
    for path in sources.chain([PathBuf::from("../../Cargo.lock")]) {
        println!("cargo::rerun-if-changed={}", path.display());
        add(&mut hash, &path)?;
    }
    println!("cargo::rustc-env=RUBELLITE_SOURCE_ID={hash:016x}");
    Ok(())
}

/// Adds the names and contents of a file or directory to an FNV-1a hash. The standard hasher may change with the compiler.
fn add(hash: &mut u64, path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return entries(path)?.iter().try_for_each(|entry| add(hash, entry));
    }
    for bytes in [path.as_os_str().as_encoded_bytes(), &fs::read(path)?] {
        for byte in bytes {
            *hash = (*hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
    }
    Ok(())
}

/// The entries of a directory in a fixed order, without hidden files and editors' backups.
fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.retain(|name| name.to_str().is_some_and(|name| !name.starts_with(['.', '#']) && !name.ends_with('~')));
    names.sort();
    Ok(names.into_iter().map(|name| directory.join(name)).collect())
}
