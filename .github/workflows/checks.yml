name: checks

on:
  push:
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  # Starts the weekly checks manually.
  workflow_dispatch:

permissions:
  contents: read

env:
  WEEKLY: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}

jobs:
  # Tests the minimum supported Rust version.
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      # etcd's end-to-end suite runs in the version that this Debian packages.
      image: debian:12
      # Tests create network namespaces and mount file systems. The init process reaps what they kill.
      options: --privileged --init
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends git curl ca-certificates bzip2 zstd
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build released commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - id: minimum
        run: sed -n 's/^rust-version = "\(.*\)"/version=\1/p' Cargo.toml >>"$GITHUB_OUTPUT"
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: ${{ steps.minimum.outputs.version }}
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - if: env.WEEKLY == 'false' && github.ref != 'refs/heads/main'
        run: .ci/run
      - if: env.WEEKLY == 'true' || github.ref == 'refs/heads/main'
        run: .ci/run --all
      - if: env.WEEKLY == 'true'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: env.WEEKLY == 'true'
        env:
          # A daemon inside this container, so that the tests reach its ports on loopback.
          DOCKER_HOST: unix:///run/docker-tests.sock
        run: |
          apt-get install --yes --no-install-recommends docker.io docker-compose iptables
          dockerd --host "$DOCKER_HOST" --storage-driver vfs >target/checks/dockerd.log 2>&1 &
          .ci/run --soak
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            target/checks
            target/browser

  # Tests the latest stable Rust.
  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run --fast
