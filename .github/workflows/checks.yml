name: checks

on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  # Starts the weekly checks manually.
  workflow_dispatch:
  # release.yml tests each tag before it publishes anything.
  workflow_call:

permissions:
  contents: read

jobs:
  # Tests the minimum supported Rust version.
  linux:
    strategy:
      fail-fast: false
      matrix:
        # The weekly suites get their own job, because a job may run for at most six hours.
        job: >-
          ${{ fromJSON(
            (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
            && '["lint", "unit", "server", "browser", "soak"]'
            || '["lint", "unit", "server", "browser"]'
          ) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      # etcd's end-to-end suite runs in the version that this Debian packages.
      image: debian:12
      # Tests create network namespaces and mount file systems. The init process reaps what they kill.
      options: --privileged --init
    steps:
      # Node.js needs libatomic1.
      - run: apt-get update && apt-get install --yes --no-install-recommends git curl ca-certificates bzip2 zstd libatomic1
      - uses: actions/checkout@v6
        with:
          # The upgrade tests build released commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/rust
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.job }}
          cache-on-failure: true
      # Other runs use the default seeds, so a commit that passed can be released.
      - name: Search with fresh seeds
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: printf '%s\n' {PROPTEST_RNG,RAFTWERK}_SEED="$GITHUB_RUN_ID" >>"$GITHUB_ENV"
        shell: bash
      - if: matrix.job != 'soak'
        run: >-
          .ci/run --job ${{ matrix.job }}
          ${{ (github.ref == 'refs/heads/main' || github.ref_type == 'tag'
          || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '--all' || '' }}
      - if: matrix.job == 'soak'
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - if: matrix.job == 'soak'
        run: .ci/run --soak --skip compose --skip compose-sequences
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.job }}
          path: |
            target/checks
            target/browser
            target/power
          # A crash state includes hidden files.
          include-hidden-files: true

  # Runs directly on the runner, which has Docker with the Compose plugin. Debian 12 lacks that plugin.
  compose:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
      - name: Search with fresh seeds
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: printf '%s\n' {PROPTEST_RNG,RAFTWERK}_SEED="$GITHUB_RUN_ID" >>"$GITHUB_ENV"
        shell: bash
      - run: cargo xtask test compose compose-sequences
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-compose
          path: target/checks

  # Compiles inside Docker, as a user without Rust does. The other jobs skip the Dockerfile's build stage.
  dockerfile:
    if: github.event_name == 'workflow_dispatch' || github.ref == 'refs/heads/main' || github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v6
      - run: docker compose up --wait
      - name: Write a key and load the console
        run: |
          docker compose exec -T node1 /raftwerk put city Basel --timeout 60
          curl -fsS http://node2.localhost:7902/v1/kv/city | grep -Fx Basel
          curl -fsS http://127.0.0.1:7878/ | grep -F .wasm
      - name: Check that an edit recompiles only its own crate
        run: |
          echo '// An edit.' >>native/src/main.rs
          docker build --progress plain . 2>&1 | tee "$RUNNER_TEMP/build.log"
          test "$(grep -o 'Compiling [^ ]*' "$RUNNER_TEMP/build.log" | sort -u)" = 'Compiling raftwerk-native'
      - if: failure()
        run: docker compose logs

  # Not part of `.ci/run`, because a new advisory can fail a commit that passed before.
  # .cargo/audit.toml lists the accepted advisories.
  audit:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: dtolnay/rust-toolchain@stable
      - run: cargo install --locked cargo-audit
      - name: Check every lock file against the RustSec database
        run: git ls-files '*Cargo.lock' | xargs --max-args 1 cargo audit --file
        shell: bash

  # Tests the latest stable Rust. macOS is not a tested platform yet, so a release does not wait for it.
  macos:
    if: github.ref_type != 'tag'
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run --fast
