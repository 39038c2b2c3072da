name: rust
description: Installs the `rust-version` of Cargo.toml, so that a release is built with the compiler that tested it.

runs:
  using: composite
  steps:
    - id: minimum
      run: sed -n 's/^rust-version = "\(.*\)"/version=\1/p' Cargo.toml >>"$GITHUB_OUTPUT"
      shell: bash
    - uses: dtolnay/rust-toolchain@master
      with:
        toolchain: ${{ steps.minimum.outputs.version }}
