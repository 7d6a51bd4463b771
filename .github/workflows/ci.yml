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

jobs:
  # Format, linters, clippy and the quick tier: what must pass before a change lands.
  quick:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run

  # Every check of a release, and then fresh seeds.
  verify:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      # Valkey comes from a Debian mirror, and the partition tests create network namespaces.
      image: debian:bookworm
      options: --privileged --init --shm-size 8g
    steps:
      - run: apt-get -qq update && apt-get -qq install -y bzip2 ca-certificates curl git python3
      - uses: actions/checkout@v4
        with:
          # The areas `upgrade` and `kubernetes` build the last release from the history.
          fetch-depth: 0
      # The checkout belongs to another user than the container's root, and git then refuses to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      # Playwright needs a newer Node than Debian 12 has.
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: .ci/verify
      - run: .ci/verify --search 45
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: verify-logs
          path: target/verify

  macos:
    runs-on: macos-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - run: rustup update stable
      - run: cargo build --release
      - run: .ci/smoke target/release/rubellite

  alpine:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    container: rust:alpine
    steps:
      - run: apk add --no-cache git make musl-dev
      - uses: actions/checkout@v4
      - run: cargo build --release
      - run: .ci/smoke target/release/rubellite

  # Checks macOS, musl and 64-bit ARM from x86-64 Linux.
  cross:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: .ci/cross

  other:
    strategy:
      matrix:
        what: [instructions, book rustdoc]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: .ci/verify ${{ matrix.what }}
      - if: failure()
        run: tail -n 100 target/verify/*/*/log

  # The crate whose `unsafe` the rest stands on, in an interpreter that sees every wrong access.
  miri:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install nightly --profile minimal --component miri,rust-src
      - run: cargo +nightly miri test -p structures --lib
        env:
          # The leaves of a sorted set keep addresses of six bytes.
          MIRIFLAGS: -Zmiri-disable-isolation -Zmiri-permissive-provenance
          PROPTEST_CASES: default

  # A minute for each reader of untrusted bytes; every night.
  fuzz:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install nightly --profile minimal && cargo install cargo-fuzz --locked
      - run: |
          for target in $(ls fuzz/seeds); do
            mkdir -p "fuzz/corpus/$target"
            FUZZ_TARGET=$target cargo +nightly fuzz run fuzz "fuzz/corpus/$target" "fuzz/seeds/$target" -- -max_total_time=60 -max_len=4096
          done

  # Licences, sources, doubled crates, and known holes in what we use.
  dependencies:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
