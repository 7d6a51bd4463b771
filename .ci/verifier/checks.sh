# shellcheck shell=bash
# Usage: checks.sh CHECK [ARGUMENT...]
# The commands of the checks in catalog.py. SERVER is the binary under test. SEED replaces the fixed seeds, and TESTS names the only
# tests to run.

# shellcheck source=.ci/common.sh
. "$(dirname "$0")/../common.sh"
. .ci/verifier/prerequisites.sh

# Usage: run_tests CARGO-ARGUMENT... -- TEST-ARGUMENT...
run_tests() {
  cargo test --no-fail-fast "$@" ${tests[0]:+--exact "${tests[@]}"} || return
  # Standard output is the check's log file.
  grep -q '^running [1-9]' "/proc/$$/fd/1" || fail "no test has run"
}

use_test_build() {
  use_ci_build
  use_memory_for_tests
  export RUBELLITE_TEST_TIMEOUT=${RUBELLITE_TEST_TIMEOUT:-1200}
  [ -z "${SERVER:-}" ] || export RUBELLITE_BIN=$SERVER
  [ -z "${SEED:-}" ] || export SIM_SEED=$SEED PROPTEST_RNG_SEED=$SEED SHUTTLE_RANDOM_SEED=$SEED RUBELLITE_SEED=$SEED
}

use_quick_tier() {
  use_test_build
  # A quick test that needs Valkey or Redis must fail even on a machine that has them.
  export RUBELLITE_PEERS=/nonexistent
  [ -z "${SEED:-}" ] || export RUBELLITE_SCALE=${RUBELLITE_SCALE:-3} HOSTILE_COPIES=${HOSTILE_COPIES:-5000}
}

check_test_build() { build_tests; }

check_release_build() {
  cargo build --release --locked
  .ci/smoke "$target/release/rubellite"
}

check_plain_build() { RUBELLITE_PGO=off cargo build --release --locked --target-dir "$target/plain"; }

# Unoptimised, and in a directory of its own, so that it replaces no binary that another check runs.
check_static() {
  prepare static
  cargo rustc --locked --target-dir "$target/static" -p rubellite --bin rubellite -- -C target-feature=+crt-static
  cargo rustc --locked --target-dir "$target/static" -p operator -F operator --bin rubellite-operator -- -C target-feature=+crt-static
  as_root .ci/static "$tools"/almalinux/*/sysroot "$target"/static/debug/rubellite{,-operator}
}

check_old_builds() {
  RUBELLITE_TEST_TIMEOUT=7200
  use_test_build
  run_tests "${workspace[@]}" --test slow -- --exact upgrade::the_last_release_builds
}

# The next four are the quick tier. Together they run each target of `cargo test --workspace` once.
check_tidy() {
  use_quick_tier
  run_tests "${workspace[@]}" --bin xtask --config "$(runner)" --
}

check_quick_e2e() {
  use_quick_tier
  run_tests "${workspace[@]}" --test quick --config "$(runner)" --
}

check_quick_crates() {
  use_quick_tier
  run_tests "${workspace[@]}" --config "$(runner simulation quick xtask)" --
}

check_simulator() {
  use_quick_tier
  run_tests "${workspace[@]}" --test simulation --config "$(runner)" --
}

# Usage: check_area DIRECTORY [TEST-FILTER...]
check_area() {
  prepare "$1"
  # Its one test runs all scenarios.
  [ "$1" != kubernetes ] || RUBELLITE_TEST_TIMEOUT=7200
  use_test_build
  # A filter matches anywhere in a name (`cluster::` in `tools::adopt_cluster::`), so the tests are named exactly.
  [ ${#tests[@]} != 0 ] || mapfile -t tests < <(cargo test "${workspace[@]}" --test slow --quiet -- --list "${@:2}" | sed -n "s/^\($1::.*\): test$/\1/p")
  [ ${#tests[@]} != 0 ] || fail "area $1 has no tests"
  # Most of these tests wait, so more of them run at once than there are cores.
  export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) * 2))}
  run_tests "${workspace[@]}" --test slow --config "$(runner)" --
}

# A function whose name ends in `_subprocess` is not a test: other tests start it as a child process.
check_comparisons() {
  prepare comparisons
  use_test_build
  run_tests "${workspace[@]}" --tests -- --ignored --skip _subprocess
}

# The stable toolchain has the sanitizer behind a nightly flag. A test with `_leaks_` in its name leaks on purpose.
check_sanitizers() {
  local host status=0
  host=$(rustc --print host-tuple)
  export CARGO_BUILD_JOBS=$((($(nproc) + 1) / 2))
  use_memory_for_tests
  unset RUSTC_WORKSPACE_WRAPPER
  export CARGO_TARGET_DIR=$target/sanitizer
  export RUSTC_BOOTSTRAP=1 RUSTFLAGS=-Zsanitizer=address PROPTEST_CASES=16
  run_tests --target "$host" -p structures --tests -- --skip _leaks_ || status=$?
  # Not the tests of `process`: they crash on purpose, and the sanitizer would take the signals from our own crash report.
  run_tests --target "$host" -p runtime --lib --test reactor --test title -- --include-ignored --skip _leaks_ || status=$?
  # jemalloc creates its thread through `dlsym`, unseen by the sanitizer, which would take the thread's join for a second one.
  ASAN_OPTIONS=detect_invalid_join=0 run_tests --target "$host" -p runtime --test alloc -- --include-ignored || status=$?
  return "$status"
}

check_book() {
  prepare book
  local log=$target/book.log
  mdbook build --dest-dir "$target/book" 2>&1 | tee "$log"
  # mdBook only warns about an unclosed HTML tag or an unknown setting.
  if grep -q WARN "$log"; then fail "mdBook has warnings"; fi
  lychee --offline --include-fragments --no-progress --root-dir "$target/book" --index-files index.html "$target/book"
}

check_rustdoc() {
  # Links are checked and no page is written. Nothing is linked, so any file will do for the allocator.
  export CARGO_TARGET_DIR=$target/docs RUSTC_BOOTSTRAP=1 JEMALLOC_OVERRIDE=$PWD/Cargo.toml
  RUSTDOCFLAGS='-D warnings -Z unstable-options --check' cargo doc --quiet --keep-going "${workspace[@]}" --no-deps
}

check_install() {
  prepare install
  .ci/install "$SERVER"
}

check_instructions() {
  if [ "$(uname -sm)" != "Linux x86_64" ]; then
    echo "instructions SKIPPED: the baseline is for x86-64 Linux"
    return
  fi
  prepare instructions
  benches/instructions.py "$target/plain/release/rubellite"
}

check_profile() {
  if [ "$(uname -sm)" != "Linux x86_64" ]; then
    echo "profile SKIPPED: the stored profile is for x86-64 Linux"
    return
  fi
  prepare instructions
  benches/pgo.py --check "$SERVER" "$target/plain/release/rubellite"
}

check_valkey() {
  prepare valkey
  use_memory_for_tests
  python3 .ci/verifier/valkey.py "$@"
}

read -ra tests <<<"${TESTS:-}"
install_rust
"check_$1" "${@:2}"
