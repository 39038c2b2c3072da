name: checks

on:
  push:
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  # Starts the weekly checks by hand.
  workflow_dispatch:

permissions:
  contents: read

env:
  WEEKLY: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}

jobs:
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container:
      # etcd's own suite is judged in the version that this Debian packages.
      image: debian:12
      # Tests make network namespaces and mount file systems. The init process reaps those they kill.
      options: --privileged --init
    steps:
      - name: What the checkout needs
        run: apt-get update && apt-get install --yes --no-install-recommends git ca-certificates bzip2
      - uses: actions/checkout@v4
        with:
          # The upgrade is tested from released commits.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: env.WEEKLY == 'false'
        run: .ci/run
        env:
          CHANGED_SINCE: ${{ github.event.pull_request.base.sha || github.event.before }}
      - if: env.WEEKLY == 'true'
        run: .ci/run --all
      - if: env.WEEKLY == 'true'
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: env.WEEKLY == 'true'
        run: .ci/run --soak
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: |
            target/checks
            target/browser

  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run --fast
