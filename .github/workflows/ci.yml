name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"

permissions:
  contents: read

jobs:
  # The same program that runs before a change lands anywhere.
  all:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run
        env:
          # Every night other universes, though the tree is the same.
          SEED: ${{ github.event_name == 'schedule' && github.run_id || '' }}

  other:
    strategy:
      matrix:
        what: [release, runtime, docs]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run ${{ matrix.what }}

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

  # A minute for each reader of untrusted bytes; every night.
  fuzz:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install nightly --profile minimal && cargo install cargo-fuzz --locked
      - run: |
          for target in $(cargo +nightly fuzz list); do
            mkdir -p "fuzz/corpus/$target"
            cargo +nightly fuzz run "$target" "fuzz/corpus/$target" "fuzz/seeds/$target" -- -max_total_time=60 -max_len=4096
          done

  # Licences, sources, doubled crates, and known holes in what we use.
  dependencies:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
