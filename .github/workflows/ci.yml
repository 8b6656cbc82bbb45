# Tests and packages with the project's own scripts. The packages are attached to the run; nothing is published.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  RUSTUP_TOOLCHAIN: "1.95"
  CARGO_INCREMENTAL: "0"

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: .ci/check

  check-all:
    # The tests with mosquitto, a browser and a Wayland compositor need Debian's packages.
    runs-on: ubuntu-latest
    container:
      image: rust:1.95-bookworm
      # Some tests make user namespaces and mount small disks in them.
      options: --privileged
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # The public API is compared with that of the last release.
          fetch-depth: 0
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: .ci/run

  package:
    if: github.event_name != 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        # A program runs only with a C library that is at least as new as the one it was built with.
        os: [ubuntu-22.04, windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target wasm32-unknown-unknown
      - run: assets/package.sh
      - uses: actions/upload-artifact@v4
        with:
          name: twinboard-${{ runner.os }}
          if-no-files-found: error
          path: |
            target/package/*.deb
            target/package/*.tar.gz
            target/package/*.zip
