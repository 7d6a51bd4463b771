# shellcheck shell=bash
# Shared by the scripts in this directory: build settings, and installers for a Debian machine. An installer does nothing, and
# makes no network request, when what it installs is already there.

set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# What is not installed as a Debian package is installed here.
tools=$target/tools
# Every command on the test build selects the same features, or it would rebuild the dependencies under the other checks.
workspace=(--workspace --features operator)

step() { printf '\n=== %s (%ds)\n' "$1" "$SECONDS"; }

fail() {
  echo "$*" >&2
  exit 1
}

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi; }

# Usage: in_turn LOCK COMMAND...
# Checks run side by side, but their installers must not.
in_turn() {
  mkdir -p "$tools"
  {
    flock 9
    "${@:2}" 9>&-
  } 9>"$tools/$1.lock"
}

# Usage: install_packages PACKAGE...
install_packages() {
  local package missing=()
  for package in "$@"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
  done
  [ ${#missing[@]} != 0 ] || return 0
  echo "installing ${missing[*]}"
  as_root apt-get -qq update
  as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${missing[@]}" >/dev/null
}

# Usage: install_command COMMAND PACKAGE...
install_command() { command -v "$1" >/dev/null || install_packages "${@:2}"; }

install_rust() { in_turn rust install_toolchain; }

install_toolchain() {
  install_command cc gcc libc6-dev
  install_command make make
  export PATH=$PATH:${CARGO_HOME:-$HOME/.cargo}/bin
  if ! command -v cargo >/dev/null; then
    install_command curl curl ca-certificates
    curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal -c rustfmt -c clippy
  fi
  cargo --version
}

has_node() { command -v npm >/dev/null && node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' 2>/dev/null; }

# Debian's Node.js is too old.
install_node() {
  has_node || export PATH=$tools/node/bin:$PATH
  has_node || { micromamba create -q -y -p "$tools/node" -c conda-forge nodejs=26 && hash -r && has_node; } ||
    fail "Node.js 26 and npm are needed: install them, or micromamba to get them from conda-forge"
}

# Usage: install_npm DIRECTORY PACKAGE@VERSION...
install_npm() {
  local directory=$1
  shift
  install_node
  [ "$(cat "$directory/installed" 2>/dev/null)" != "$*" ] || return 0
  npm install --silent --no-audit --no-fund --prefix "$directory" "$@"
  echo "$*" >"$directory/installed"
}

# Makes `cargo test` lint our crates, and run the long tests and the full counts.
use_ci_build() {
  export RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/rustc
  # The number in .cargo/config.toml cannot be unset. With a value that is no number, proptest keeps each test's own.
  export PROPTEST_CASES=default
}

build_tests() {
  use_ci_build
  cargo test "${workspace[@]}" --no-run --quiet --timings
  cargo test "${workspace[@]}" --no-run --quiet --test slow
}

# Usage: cargo test --config "$(runner [SKIPPED-TARGET...])"
# Makes each test print its duration. The variable that unlocks the flag is set for the test binary alone, because cargo would rebuild for it.
# It also skips test targets, since `--exclude` would change the features of the dependencies, and so rebuild them.
runner() {
  local name script=
  for name in "$@"; do script+="case \${0##*/} in $name-*) exit ;; esac; "; done
  echo "target.'cfg(all())'.runner = ['sh', '-c', '${script}RUSTC_BOOTSTRAP=1 exec \"\$0\" -Zunstable-options --report-time \"\$@\"']"
}

# Puts the tests' temporary directories in memory if there is room and programs may run there. On a busy disk an fsync can take
# longer than a test's failure timeouts.
use_memory_for_tests() {
  [ "$(df --output=avail -BG /dev/shm 2>/dev/null | tr -dc 0-9)" -ge 4 ] 2>/dev/null || return 0
  scratch=$(mktemp -d -p /dev/shm) || return 0
  trap 'rm -rf "$scratch"' EXIT
  # Some tests run a command as another user, who must reach their directories.
  chmod 711 "$scratch"
  if cp /bin/true "$scratch" && "$scratch/true" 2>/dev/null; then export TMPDIR=$scratch; fi
}

# Usage: bounded DURATION COMMAND...
# On a terminal there is no limit, because `timeout` would keep Ctrl-C from the command.
bounded() { if [ -t 0 ]; then "${@:2}"; else timeout --verbose "$@"; fi; }
