# Runs each stage of `.ci/run release` as a job. CONTRIBUTING.md describes them.
name: Release stages

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
  workflow_call:
    inputs:
      release:
        description: The caller runs `packages` and `site` itself, and has uploaded the binaries.
        type: boolean
        default: false

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - id: list
        env:
          OMITTED: ${{ inputs.release && '["packages", "site"]' || '[]' }}
        run: |
          stages=$(sed -n 's/^release=(\(.*\))$/\1/p' .ci/run | jq -ceR --argjson omitted "$OMITTED" 'split(" ") - $omitted')
          echo "stages=$stages" >>"$GITHUB_OUTPUT"

  stage:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-24.04
    # Windows and macOS are experimental, so their tests do not block a release.
    continue-on-error: ${{ inputs.release == true && matrix.stage == 'wine' }}
    timeout-minutes: ${{ matrix.stage == 'fuzz' && 300 || 180 }}
    # podman needs the privileges, the host's cgroups, and storage that is not on an overlay file system.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged --cgroupns host --volume /var/lib/containers --volume /tmp
    steps:
      - uses: actions/checkout@v6
        with: { persist-credentials: false }
      - uses: ./.github/actions/container
      - if: matrix.stage == 'spring'
        uses: gradle/actions/setup-gradle@v5
        with: { gradle-version: "8.14.3", cache-disabled: true }
      - if: matrix.stage == 'fuzz'
        run: echo STREAMKEEPER_FUZZ_SECONDS=600 >>"$GITHUB_ENV"
      # Test the image with the binary of the release, instead of compiling it again.
      - if: matrix.stage == 'containers' && inputs.release
        uses: actions/download-artifact@v7
        with: { name: binary-linux-amd64, path: target/binaries }
      - if: matrix.stage == 'containers' && inputs.release
        run: echo BINARIES=target/binaries >>"$GITHUB_ENV"
      - run: .ci/run "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
      - if: failure() && matrix.stage == 'fuzz'
        uses: actions/upload-artifact@v6
        with:
          name: fuzz-failures
          path: |
            target/fuzz/*/crash-*
            target/fuzz/*/oom-*
            target/fuzz/*/timeout-*
            target/fuzz/*/log
