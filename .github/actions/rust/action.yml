name: Rust
description: Installs the toolchain that RUSTUP_TOOLCHAIN names, and restores the compiled dependencies.
inputs:
  components:
    description: The components of rustup, separated by commas
    default: clippy,rustfmt
  key:
    description: Separates the caches of one job's variants
    default: ""
runs:
  using: composite
  steps:
    - shell: bash
      run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component ${{ inputs.components }}
    - uses: Swatinem/rust-cache@v2
      with:
        key: ${{ inputs.key }}
