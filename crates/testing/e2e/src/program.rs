//! Whose server a test runs: a folder of programs and the names that they have there.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::{require, supervise};

/// A family of programs that belong together: a server, its CLI, its checkers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// What tests call it in their messages.
    pub name: &'static str,
    folder: PathBuf,
    /// `redis` or `valkey`: the first half of the names in the folder.
    family: &'static str,
}

impl Program {
    /// The program that the tests are about: `RUBELLITE_BIN`, or the binary beside the test that runs.
    pub fn ours() -> Program {
        supervise::current_test();
        static OURS: OnceLock<Program> = OnceLock::new();
        OURS.get_or_init(|| match std::env::var_os("RUBELLITE_BIN") {
            Some(server) => Program::named_by(&PathBuf::from(server)),
            None => Program::built(),
        })
        .clone()
    }

    /// The binary beside the test that runs, whatever `RUBELLITE_BIN` says.
    pub fn built() -> Program {
        Program { name: "rubellite", folder: built(), family: "redis" }
    }

    /// Whether this is the project's program, not a real peer that stands in for it.
    pub fn is_rubellite(&self) -> bool {
        self.name == "rubellite"
    }

    /// Whether this is a real Redis.
    pub fn is_redis(&self) -> bool {
        self.family == "redis" && !self.is_rubellite()
    }

    /// The first two numbers of its version, as `--version` tells it.
    pub fn release(&self) -> (u32, u32) {
        let told = self.server().arg("--version").output().expect("a server that says its version").stdout;
        let told = String::from_utf8_lossy(&told);
        let mut numbers =
            told.split("v=").nth(1).unwrap_or_default().split('.').map_while(|number| number.parse().ok());
        numbers.next().zip(numbers.next()).unwrap_or_else(|| panic!("no version in {told}"))
    }

    /// A real Valkey 9.1 or later. Panics if there is none.
    pub fn valkey() -> Program {
        Program::require(Program::find_valkey(), "Valkey", (9, 1))
    }

    /// A real Redis 8.0 or later. Panics if there is none.
    pub fn redis() -> Program {
        Program::require(Program::find_redis(), "Redis", (8, 0))
    }

    /// A real Redis 8.8, which has arrays. Panics if there is none.
    pub fn redis_8_8() -> Program {
        Program::redis_release("8.8")
    }

    /// A real Redis 7.0. Panics if there is none.
    pub fn redis_7_0() -> Program {
        Program::redis_release("7.0")
    }

    fn redis_release(release: &str) -> Program {
        supervise::current_test();
        let directory = format!("redis-{release}/bin");
        let found = std::env::var_os("RUBELLITE_PEERS").map(|peers| Path::new(&peers).join(&directory));
        let missing = || require::missing(&format!("Redis {release} in $RUBELLITE_PEERS/{directory}"));
        Program { name: "Redis", folder: found.filter(|found| found.is_dir()).unwrap_or_else(missing), family: "redis" }
    }

    /// A real Redis and a real Valkey. Panics if either is missing.
    pub fn peers() -> Vec<Program> {
        vec![Program::redis(), Program::valkey()]
    }

    /// Pairs of Rubellite with Valkey and with Redis, in both orders.
    pub fn mixed_pairs() -> Vec<(Program, Program)> {
        let ours = Program::ours();
        Program::peers().into_iter().flat_map(|peer| [(ours.clone(), peer.clone()), (peer, ours.clone())]).collect()
    }

    /// The same, and Rubellite with itself.
    pub fn pairs() -> Vec<(Program, Program)> {
        [vec![(Program::ours(), Program::ours())], Program::mixed_pairs()].concat()
    }

    /// The last release of Rubellite; see [`released`].
    pub fn released() -> Program {
        Program::named_by(&released().join("target/debug/rubellite"))
    }

    /// For tools that can work without Valkey. Tests use [`Program::valkey`].
    pub fn find_valkey() -> Option<Program> {
        Program::find("Valkey", "valkey")
    }

    /// For tools that can work without Redis. Tests use [`Program::redis`].
    pub fn find_redis() -> Option<Program> {
        Program::find("Redis", "redis")
    }

    fn require(found: Option<Program>, name: &str, oldest: (u32, u32)) -> Program {
        let (major, minor) = oldest;
        found.filter(|program| program.release() >= oldest).unwrap_or_else(|| {
            require::missing(&format!("{name} {major}.{minor} or later in RUBELLITE_PEERS or on PATH"))
        })
    }

    fn find(name: &'static str, family: &'static str) -> Option<Program> {
        supervise::current_test();
        let server = format!("{family}-server");
        let folders: Vec<PathBuf> = match std::env::var_os("RUBELLITE_PEERS").map(PathBuf::from) {
            Some(unpacked) => vec![unpacked.join("bin"), unpacked],
            None => std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect(),
        };
        // Our own links bear the same names; a peer is only who is not us.
        let is_peer = |folder: &PathBuf| {
            let server = folder.join(&server);
            server.is_file() && std::fs::canonicalize(&server).is_ok_and(|p| !p.ends_with("rubellite"))
        };
        let folder = folders.into_iter().find(is_peer)?;
        Some(Program { name, folder, family })
    }

    /// A program told by the path of its server: our own binary, or any `redis-server` or `valkey-server`.
    pub fn named_by(server: &Path) -> Program {
        let file = server.file_name().unwrap_or_default().to_string_lossy();
        let folder = server.parent().expect("a program lies in a folder").to_path_buf();
        match file.as_ref() {
            "redis-server" => Program { name: "redis-server", folder, family: "redis" },
            "valkey-server" => Program { name: "valkey-server", folder, family: "valkey" },
            _ => Program { name: "rubellite", folder: links(server), family: "redis" },
        }
    }

    /// The folder in which the programs have their usual names: what a user puts on `PATH`.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    pub fn server(&self) -> Command {
        self.tool("server")
    }

    pub fn cli(&self) -> Command {
        self.tool("cli")
    }

    /// Our binary under its own name, which takes the name of a tool as its first word.
    pub fn by_own_name(&self) -> Command {
        assert!(self.is_rubellite(), "{} is not known as rubellite", self.name);
        Command::new(self.folder.join("rubellite"))
    }

    /// `server`, `cli`, `check-rdb`, `check-aof`.
    pub fn tool(&self, name: &str) -> Command {
        Command::new(self.folder.join(format!("{}-{name}", self.family)))
    }
}

/// Reports that a test does not apply to the Redis or Valkey that `RUBELLITE_BIN` puts in Rubellite's place.
///
/// Panics when Rubellite itself is under test: then no test may be skipped.
pub fn absent(why: &str) {
    if Program::ours().is_rubellite() {
        require::missing(why);
    }
    let test = std::thread::current().name().unwrap_or("a test").to_string();
    // Written past the test runner's capture. A closed stderr is no reason to fail.
    let _ = writeln!(std::io::stderr(), "{test}: skipped: {why}");
}

/// Ends a test of `$feature` as [`absent`] unless Rubellite is under test. A function that starts a deployment returns `None`.
#[macro_export]
macro_rules! rubellite_only {
    ($feature:expr) => {
        if !$crate::Program::ours().is_rubellite() {
            $crate::absent($feature);
            return Default::default();
        }
    };
}

/// The source of 0.9.0 with its programs in `target/debug`: `RUBELLITE_RELEASED`, or an unoptimised build from git history.
pub fn released() -> &'static Path {
    static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();
    DIRECTORY.get_or_init(|| {
        let build = || build_commit("8512cd42");
        std::env::var_os("RUBELLITE_RELEASED").map_or_else(build, PathBuf::from)
    })
}

/// Builds a commit unless that has been done, and returns the directory of its source.
fn build_commit(commit: &str) -> PathBuf {
    const BUILD: &str = r#"[ -e "$1/built" ] || { git archive "$0" | tar -x -C "$1" && cd "$1" &&
        cargo build --locked --target-dir target --config profile.dev.opt-level=0 --config profile.dev.debug=false \
        -p rubellite -p operator && touch built; }"#;
    let (directory, mut build) = (profile().with_file_name(commit), Command::new("flock"));
    std::fs::create_dir_all(&directory).expect("a directory in target");
    build.arg(&directory).args(["sh", "-c", BUILD, commit]).arg(&directory);
    build.env_remove("RUSTC_WORKSPACE_WRAPPER").current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."));
    assert!(build.status().is_ok_and(|status| status.success()), "cannot build {commit} from git history");
    directory
}

/// The folder of the profile with which cargo built this test.
pub fn profile() -> PathBuf {
    let test = std::env::current_exe().expect("a test has a path");
    let profile = test.ancestors().find(|folder| folder.join("build").is_dir()).expect("a test lies under its profile");
    profile.to_path_buf()
}

/// The folder of links to the binary that cargo built.
fn built() -> PathBuf {
    let profile = profile();
    let binary = profile.join("rubellite");
    if !is_fresh(&binary) {
        build(&profile);
    }
    links(&binary)
}

/// Whether the binary is newer than every file that cargo made it from.
///
/// `cargo test --workspace` builds it before any test runs. `cargo test -p e2e` does not, and a test of yesterday's
/// program is worse than none. The list of those files is there only when `cargo build` has made the binary, and is as old as
/// that build; otherwise all sources count that may be among them.
fn is_fresh(binary: &Path) -> bool {
    let modified = |path: &Path| std::fs::metadata(path).and_then(|data| data.modified()).ok();
    let Some(built) = modified(binary) else { return false };
    let list = binary.with_extension("d");
    let sources = match std::fs::read_to_string(&list) {
        Ok(text) if modified(&list).is_some_and(|listed| listed >= built) => {
            text.split_once(": ").map_or("", |(_, sources)| sources).split_whitespace().map(PathBuf::from).collect()
        }
        _ => sources(),
    };
    sources.iter().all(|source| modified(source).is_some_and(|at| at <= built))
}

/// The sources of all crates outside `crates/testing`.
fn sources() -> Vec<PathBuf> {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let entries = |folder: &Path| -> Vec<PathBuf> {
        std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
    };
    let layers = entries(&crates).into_iter().filter(|layer| !layer.ends_with("testing"));
    let mut folders: Vec<PathBuf> = layers.flat_map(|layer| entries(&layer)).map(|one| one.join("src")).collect();
    let mut found = Vec::new();
    while let Some(folder) = folders.pop() {
        let (below, files): (Vec<_>, Vec<_>) = entries(&folder).into_iter().partition(|path| path.is_dir());
        folders.extend(below);
        found.extend(files);
    }
    found
}

fn build(profile: &Path) {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["build", "--quiet", "--package", "rubellite"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    if let Some(target) = profile.parent() {
        command.arg("--target-dir").arg(target);
    }
    if profile.ends_with("release") {
        command.arg("--release");
    }
    let status = command.status().expect("cargo starts");
    assert!(status.success(), "the server does not build");
}

/// A folder beside the binary in which it has the names that users know.
fn links(binary: &Path) -> PathBuf {
    let binary = std::fs::canonicalize(binary).unwrap_or_else(|e| panic!("{}: {e}", binary.display()));
    let folder = binary.parent().expect("a binary lies in a folder").join("rubellite-links");
    std::fs::create_dir_all(&folder).expect("a folder beside the binary");
    let tools = ["server", "cli", "sentinel", "benchmark", "check-rdb", "check-aof"];
    let names = ["redis", "valkey"].iter().flat_map(|family| tools.map(|tool| format!("{family}-{tool}")));
    for name in names.chain(["rubellite".to_owned()]) {
        let link = folder.join(&name);
        if std::fs::read_link(&link).is_ok_and(|target| target == binary) {
            continue;
        }
        // Another test may be making the same link; renaming over it is harmless either way.
        let aside = folder.join(format!(".{name}.{}.{:?}", std::process::id(), std::thread::current().id()));
        std::os::unix::fs::symlink(&binary, &aside).expect("a link in a folder of ours");
        std::fs::rename(&aside, &link).expect("a link in a folder of ours");
    }
    folder
}
