name: Container
description: Prepares the Debian container with Rust for .ci/run.
runs:
  using: composite
  steps:
    - uses: ./.github/actions/toolchains
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends file maven procps python3-venv
        rustup component add clippy rustfmt
