# This workflow has never run on GitHub. The scripts that it calls have run on two x86-64 cores with Debian 12, and the limits
# allow for the times measured there. The jobs that could not run on that machine say so.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # The `rust-version` of Cargo.toml, so that CI tests it, and a new release of clippy fails no change. There is no rust-toolchain.toml,
  # because a machine that cannot download this toolchain must still build.
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  # Format, linters, clippy and the quick tier: what must pass before a change lands. It has not run on ARM.
  quick:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run

  # Every check of a release, and then fresh seeds.
  verify:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      # Valkey comes from a Debian mirror, and the partition tests create network namespaces.
      image: debian:bookworm
      options: --privileged --init --shm-size 8g
    steps:
      - run: apt-get -qq update && apt-get -qq install -y bzip2 ca-certificates curl gcc git libc6-dev python3
      - uses: actions/checkout@v7
        with:
          # The areas `upgrade` and `kubernetes` build the last release from the history.
          fetch-depth: 0
      # The checkout belongs to another user than the container's root, and git then refuses to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      # Playwright needs a newer Node than Debian 12 has.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: |
          curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --default-toolchain none
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - uses: ./.github/actions/rust
      - run: .ci/verify
      - run: .ci/verify --search 45
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: verify-logs
          path: target/verify

  # Has not run: `.ci/cross macos` only type-checks.
  macos:
    runs-on: macos-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - run: cargo build --release
      - run: .ci/smoke target/release/rubellite

  # Has not run: `.ci/cross musl` builds for musl on Debian.
  alpine:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    container: rust:1.100.1-alpine
    steps:
      - run: apk add --no-cache git make musl-dev
      - uses: actions/checkout@v7
      - run: cargo build --release
      - run: .ci/smoke target/release/rubellite

  # Checks macOS, musl and 64-bit ARM from x86-64 Linux.
  cross:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - run: .ci/cross

  other:
    strategy:
      matrix:
        what: [instructions, book rustdoc]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
        with:
          key: ${{ matrix.what }}
      - run: .ci/verify ${{ matrix.what }}
      - if: failure()
        run: tail -n 100 target/verify/*/*/log

  # The unit tests of `structures`, and its models of the hash table and the sorted set. Miri ignores those that would take it long.
  # `.ci/verify sanitizers` runs them all under AddressSanitizer.
  miri:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    env:
      RUSTUP_TOOLCHAIN: nightly
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
        with:
          components: miri,rust-src
      # `zdict` calls C, which Miri cannot run. A test with `_leaks_` in its name leaks on purpose.
      - run: "cargo miri test -p structures --tests -- --skip zdict:: --skip _leaks_"
        env:
          # The leaves of a sorted set keep addresses of six bytes. Miri would add random errors to `powi`.
          MIRIFLAGS: -Zmiri-disable-isolation -Zmiri-permissive-provenance -Zmiri-deterministic-floats
          PROPTEST_CASES: 1

  # All targets share 80 minutes of CPU time, however many there are.
  fuzz:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/rust
      - run: fuzz/campaign.py build
      - run: fuzz/campaign.py run --minutes 80 --jobs "$(nproc)"
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-findings
          path: fuzz/artifacts

  # Licences, sources, doubled crates, and known holes in what we use.
  dependencies:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: EmbarkStudios/cargo-deny-action@v2
