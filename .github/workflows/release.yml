name: release

on:
  push:
    tags: ["v[0-9]+.*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  binaries:
    strategy:
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm, macos-latest]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - name: Check that the tag matches the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: cargo xtask package
      - name: Run the packaged binary outside the checkout
        run: |
          tar -xzf target/package/*.tar.gz -C "$RUNNER_TEMP" --strip-components=1
          cd "$RUNNER_TEMP"
          ./raftwerk --version | grep -F "${GITHUB_REF_NAME#v}+${GITHUB_SHA::8}"
          ./raftwerk play --no-open &
          trap 'kill $!' EXIT
          curl -fsS --retry 30 --retry-delay 1 --retry-all-errors -X PUT -d Basel http://127.0.0.1:7878/v1/kv/city
          curl -fsS http://127.0.0.1:7878/ | grep -F .wasm
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.runner }}
          path: target/package/*.tar.gz
          if-no-files-found: error

  playground:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - run: |
          cargo xtask site "https://$GITHUB_REPOSITORY_OWNER.github.io/${GITHUB_REPOSITORY#*/}/"
          tar -czf "target/raftwerk-${GITHUB_REF_NAME#v}-playground.tar.gz" -C target site
      - uses: actions/upload-artifact@v4
        with:
          name: release-playground
          path: target/*-playground.tar.gz
          if-no-files-found: error
      - uses: actions/upload-pages-artifact@v3
        with:
          path: target/site

  publish:
    needs: [binaries, playground]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          merge-multiple: true
      - run: sha256sum -- *.tar.gz >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes ./*.tar.gz SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # In the repository settings, set the Pages source to GitHub Actions, and allow `v*` tags to deploy
  # to the github-pages environment.
  pages:
    needs: publish
    runs-on: ubuntu-latest
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v4
