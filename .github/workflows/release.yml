# Builds the release files on Linux and tests them on every platform. For a version tag, attaches them to a draft release.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.95"

defaults:
  run:
    shell: bash

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  binary:
    strategy:
      matrix:
        platform: [linux-amd64, linux-arm64, macos-amd64, macos-arm64, windows-amd64]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      PLATFORM: ${{ matrix.platform }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: packaging/build program
      - run: install -D -t "binaries/$PLATFORM" target/packages/*/streamkeeper*
      - uses: actions/upload-artifact@v6
        with: { name: "binary-${{ matrix.platform }}", path: binaries, if-no-files-found: error }

  packages:
    needs: binary
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The image takes its tools from Debian's packages, and podman needs the privileges.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged --volume /var/lib/containers
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: ./.github/actions/toolchains
      - uses: actions/download-artifact@v7
        with: { pattern: binary-*, merge-multiple: true, path: "${{ runner.temp }}/binaries" }
      - name: Prepare the container
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -qq && apt-get install -y -qq --no-install-recommends maven
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: PLATFORM=all BINARIES=$RUNNER_TEMP/binaries .ci/run packages
      - uses: actions/upload-artifact@v6
        with: { name: release, path: target/packages/release, if-no-files-found: error }

  test:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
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
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
          cargo test --locked --no-fail-fast

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      STREAMKEEPER_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: .ci/run site
      - run: tar -czf streamkeeper-manual.tar.gz -C target site
      - uses: actions/upload-artifact@v6
        with: { name: site, path: streamkeeper-manual.tar.gz, if-no-files-found: error }

  publish:
    if: github.ref_type == 'tag'
    needs: [ci, test, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with: { name: release, path: release }
      - uses: actions/download-artifact@v7
        with: { name: site, path: release }
      - name: Check that the tag is the crate's version
        run: ls "release/streamkeeper-${GITHUB_REF_NAME#v}.crate"
      - run: gh release create "$GITHUB_REF_NAME" release/* --draft --verify-tag --notes "See CHANGELOG.md."
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ secrets.GITHUB_TOKEN }}
