# Builds the release files on Linux, tests them on every platform, and runs all stages of .ci/run.
# For a version tag, then creates a draft release. Only a failure on a supported platform blocks it.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUST_VERSION: "1.95"

defaults:
  run:
    shell: bash

jobs:
  notes:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with: { fetch-depth: 0, persist-credentials: false }
      - run: awk -F '"' '/^version = / { print "VERSION=" $2; exit }' Cargo.toml >>"$GITHUB_ENV"
      - name: Check the tag
        if: github.ref_type == 'tag'
        run: |
          if [ "$GITHUB_REF_NAME" != "v$VERSION" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has version $VERSION." && exit 1
          fi
      - name: Take the version's section of the changelog, with absolute links
        run: |
          awk -v heading="## $VERSION" '/^## / { inside = $0 == heading; next } inside' CHANGELOG.md |
            sed -E "s|\]\(([^):]+)\)|]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/v$VERSION/\1)|g" >notes.md
          test -s notes.md
      - uses: actions/upload-artifact@v6
        with: { name: notes, path: notes.md, if-no-files-found: error }

  ci:
    needs: notes
    uses: ./.github/workflows/ci.yml

  stages:
    needs: binary
    uses: ./.github/workflows/stages.yml
    with: { release: true }

  binary:
    needs: notes
    strategy:
      matrix:
        platform: [linux-amd64, linux-arm64, macos-amd64, macos-arm64, windows-amd64]
    runs-on: ubuntu-24.04
    continue-on-error: ${{ matrix.platform != 'linux-amd64' }}
    timeout-minutes: 120
    env:
      PLATFORM: ${{ matrix.platform }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: rustup toolchain install "$RUST_VERSION" --profile minimal && rustup default "$RUST_VERSION"
      - run: packaging/build program
      - run: install -D -t "binaries/$PLATFORM" target/packages/*/streamkeeper*
      - uses: actions/upload-artifact@v6
        with: { name: "binary-${{ matrix.platform }}", path: binaries, if-no-files-found: error }

  packages:
    needs: binary
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The image takes its tools from Debian's packages, and podman needs the privileges.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged --cgroupns host --volume /var/lib/containers
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: ./.github/actions/container
      - uses: actions/download-artifact@v7
        with: { pattern: binary-*, merge-multiple: true, path: target/binaries }
      - run: PLATFORM=all SKIP_MISSING=1 BINARIES=target/binaries .ci/run packages
      - uses: actions/upload-artifact@v6
        with: { name: release, path: target/packages/release, if-no-files-found: error }

  test:
    needs: packages
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps: &native-tests
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchains
      - uses: actions/setup-python@v6
        with: { python-version: "3.11" }
      - uses: actions/download-artifact@v7
        with: { name: release, path: target/packages/release }
      - run: packaging/check target/packages/release
      - name: cargo test
        if: ${{ !cancelled() }}
        env:
          RUST_TARGET: ${{ matrix.target }}
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal --no-self-update --target "$RUST_TARGET"
          if [ "$RUNNER_OS" = macOS ]; then ulimit -n 10240; fi
          rustup default "$RUST_VERSION"
          cargo test --locked --no-fail-fast --target "$RUST_TARGET"

  # `publish` does not wait for this job.
  test-experimental:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
          - { runner: macos-15, target: aarch64-apple-darwin }
          - { runner: macos-15-intel, target: x86_64-apple-darwin }
          # The release's target. The runner's default is MSVC, but it also has MinGW's gcc.
          - { runner: windows-2025, target: x86_64-pc-windows-gnu }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps: *native-tests

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      STREAMKEEPER_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: rustup toolchain install "$RUST_VERSION" --profile minimal && rustup default "$RUST_VERSION"
      - run: .ci/run site
      - run: tar -czf streamkeeper-manual.tar.gz -C target site
      - uses: actions/upload-artifact@v6
        with: { name: site, path: streamkeeper-manual.tar.gz, if-no-files-found: error }

  publish:
    if: github.ref_type == 'tag'
    needs: [notes, ci, stages, test, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with: { name: release, path: release }
      - uses: actions/download-artifact@v7
        with: { name: site, path: release }
      - uses: actions/download-artifact@v7
        with: { name: notes }
      - run: gh release create "$GITHUB_REF_NAME" release/* --draft --verify-tag --title "Streamkeeper ${GITHUB_REF_NAME#v}" --notes-file notes.md
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ secrets.GITHUB_TOKEN }}
