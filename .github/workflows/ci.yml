name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  # The `rust-version` in Cargo.toml. A newer clippy may have new warnings.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  linux:
    runs-on: ubuntu-26.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install --profile minimal --component clippy,rustfmt --target wasm32-wasip1 "$RUSTUP_TOOLCHAIN"
      # The tests also call Compose by the name of version 1, which the runner does not have.
      - run: sudo ln -s /usr/libexec/docker/cli-plugins/docker-compose /usr/local/bin/docker-compose
      # The runner has the newest TypeScript. .ci/lint is tested with this version, which Debian 12 has.
      - run: npm install --global typescript@4.8.4
      - run: .ci/run

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install --profile minimal ${{ env.RUSTUP_TOOLCHAIN }}
      - run: cargo test --locked --no-fail-fast
