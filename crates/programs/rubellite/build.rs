//! Computes `RUBELLITE_SOURCE_ID`, a fingerprint of the source code. It is the same for every build of the same source, whatever the
//! compiler and the CPU, with or without git, so `rubellite upgrade` can tell releases apart on any host.
//!
//! It covers `Cargo.lock` and the crates that are linked into the binary, without their test files and specs. A change of any other
//! file leaves the ID alone and causes no rebuild.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The extensions of the files that are compiled or embedded.
const SOURCES: [&str; 5] = ["rs", "js", "css", "html", "svg"];

fn main() -> io::Result<()> {
    let mut files = BTreeSet::from([PathBuf::from("../../../Cargo.lock")]);
    add_crate("rubellite", &mut files)?;
    // FNV-1a, because the standard hasher may change with the compiler.
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for path in files {
        println!("cargo::rerun-if-changed={}", path.display());
        for byte in path.as_os_str().as_encoded_bytes().iter().chain(&fs::read(&path)?) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
    }
    println!("cargo::rustc-env=RUBELLITE_SOURCE_ID={hash:016x}");
    // `utils/pgo/rustc` sets it.
    println!("cargo::rustc-check-cfg=cfg(pgo)");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        // It replaces that wrapper, which Cargo does not count as a change.
        println!("cargo::rerun-if-env-changed=RUSTC_WRAPPER");
    }
    Ok(())
}

/// Adds a crate of this workspace and those that it depends on.
fn add_crate(name: &str, files: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    let mut roots = fs::read_dir("../..")?.flatten().map(|layer| layer.path().join(name));
    let Some(root) = roots.find(|root| root.join("Cargo.toml").is_file()) else { return Ok(()) };
    let manifest = root.join("Cargo.toml");
    if !files.insert(manifest.clone()) {
        return Ok(());
    }
    for directory in ["src", "vendor"].map(|name| root.join(name)).iter().filter(|path| path.is_dir()) {
        add_sources(directory, files)?;
    }
    let manifest = fs::read_to_string(manifest)?;
    let dependencies = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let mut names =
        dependencies.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(['.', ' ']));
    names.try_for_each(|(name, _)| add_crate(name, files))
}

/// A new file needs no watching, because it is unused until a watched file names it.
fn add_sources(directory: &Path, files: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        if stem.starts_with('.') || stem == "tests" || stem == "testing" || stem.ends_with("_tests") {
            continue;
        }
        if path.is_dir() {
            add_sources(&path, files)?;
        } else if path.extension().is_some_and(|it| SOURCES.iter().any(|source| it == *source)) {
            files.insert(path);
        }
    }
    Ok(())
}
