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
  checks:
    uses: ./.github/workflows/checks.yml

  binaries:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, optional: false }
          - { runner: ubuntu-24.04-arm, optional: true }
          - { runner: macos-latest, optional: true }
    runs-on: ${{ matrix.runner }}
    # The checks cover only x86-64 Linux. If another platform fails, the release omits its files.
    continue-on-error: ${{ matrix.optional }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - name: Check that the tag matches the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Record the profile for profile-guided optimization
        if: runner.os == 'Linux'
        run: cargo xtask pgo >>"$GITHUB_ENV"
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
      - name: Build and install the Debian package
        if: runner.os == 'Linux'
        run: |
          cargo xtask deb
          sudo apt-get install --yes ./target/package/*.deb
          /usr/bin/raftwerk --version | grep -F "${GITHUB_REF_NAME#v}+${GITHUB_SHA::8}"
      - uses: actions/upload-artifact@v7
        with:
          name: release-${{ matrix.runner }}
          path: |
            target/package/*.tar.gz
            target/package/*.deb
          if-no-files-found: error
          overwrite: true
      - name: Build and run the image
        if: runner.os == 'Linux'
        run: |
          arch=$(dpkg --print-architecture)
          cargo xtask image "raftwerk-$arch"
          docker run --rm "raftwerk-$arch" --version | grep -F "${GITHUB_REF_NAME#v}+${GITHUB_SHA::8}"
          docker save --output "target/image-$arch.tar" "raftwerk-$arch"
      - if: runner.os == 'Linux'
        uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.runner }}
          path: target/image-*.tar
          if-no-files-found: error
          overwrite: true

  playground:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    outputs:
      pages-artifact: github-pages-${{ github.run_attempt }}
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - run: |
          cargo xtask site "https://$GITHUB_REPOSITORY_OWNER.github.io/${GITHUB_REPOSITORY#*/}/"
          tar -czf "target/raftwerk-${GITHUB_REF_NAME#v}-playground.tar.gz" -C target site
      - uses: actions/upload-artifact@v7
        with:
          name: release-playground
          path: target/*-playground.tar.gz
          if-no-files-found: error
          overwrite: true
      - uses: actions/upload-pages-artifact@v5
        with:
          # This action cannot overwrite, and deploying fails if two artifacts have the same name.
          name: github-pages-${{ github.run_attempt }}
          path: target/site
          # The default of one day is too short to correct the Pages settings and deploy again.
          retention-days: 14

  # After the first release, make the package public in its settings on GitHub.
  image:
    needs: [checks, binaries, playground]
    runs-on: ubuntu-24.04
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: image-*
          merge-multiple: true
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - name: Push one image for all architectures that were built
        run: |
          name="ghcr.io/${GITHUB_REPOSITORY,,}"
          version="${GITHUB_REF_NAME#v}"
          images=()
          for file in image-*.tar; do
            arch=$(basename "${file#image-}" .tar)
            docker load --input "$file"
            docker tag "raftwerk-$arch" "$name:$version-$arch"
            docker push "$name:$version-$arch"
            images+=("$name:$version-$arch")
          done
          tags=(--tag "$name:$version")
          # A pre-release, such as 0.6.0-rc.1, does not become `latest`.
          if [[ "$version" != *-* ]]; then tags+=(--tag "$name:latest"); fi
          docker buildx imagetools create "${tags[@]}" "${images[@]}"

  publish:
    needs: [checks, binaries, playground, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: release-*
          merge-multiple: true
      - uses: actions/checkout@v6
        with:
          path: source
          persist-credentials: false
      - name: Take the release notes from the newest section of the changelog
        run: |
          base="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
          awk '/^## / { section++; next } section == 1' source/CHANGELOG.md |
            sed -e "s|](docs/|]($base/docs/|g" -e "s|](#|]($base/CHANGELOG.md#|g" >notes.md
      - name: Add copies without the version, for links to releases/latest/download
        run: |
          for file in *.tar.gz; do cp -- "$file" "raftwerk-${file#"raftwerk-${GITHUB_REF_NAME#v}-"}"; done
      - run: sha256sum -- *.tar.gz *.deb >SHA256SUMS
      # The release is a draft until it has every file. A rerun continues where this step stopped.
      - run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md --prerelease="$PRERELEASE"
          gh release upload "$GITHUB_REF_NAME" --clobber ./*.tar.gz ./*.deb SHA256SUMS
          gh release edit "$GITHUB_REF_NAME" --draft=false
        env:
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}

  # In the repository settings, set the Pages source to GitHub Actions, and allow `v*` tags to deploy
  # to the github-pages environment.
  pages:
    needs: [playground, publish]
    # A pre-release leaves the website alone.
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
        with:
          artifact_name: ${{ needs.playground.outputs.pages-artifact }}
