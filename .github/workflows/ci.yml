# Tests and packages with the project's own scripts. A tag such as v0.2.0 also makes a release, and publishes the web
# version: see assets/manual/contributing.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:
  schedule:
    # Once a week, the long searches run in full, and the dependencies are checked for advisories.
    - cron: "17 3 * * 1"

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  RUSTUP_TOOLCHAIN: "1.100"
  CARGO_INCREMENTAL: "0"

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, windows-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cargo/registry
            target
          key: check-${{ matrix.os }}-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'src/*/Cargo.toml', '.ci/*') }}
      - run: .ci/check
      - name: Keep only the dependencies in the cache
        run: cargo clean --workspace

  check-all:
    # The tests with mosquitto, a browser and a Wayland compositor need Debian's packages.
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      # Some tests make user namespaces and mount small disks in them.
      options: --privileged
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - run: rustup target add x86_64-pc-windows-msvc aarch64-apple-darwin wasm32-unknown-unknown
      - uses: actions/cache@v6
        with:
          path: |
            /usr/local/cargo/registry
            ~/.cache/twinboard-ci
          key: check-all-${{ env.RUSTUP_TOOLCHAIN }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'src/*/Cargo.toml', '.ci/*') }}
      - run: .ci/run ${{ github.event_name == 'schedule' && '--full' || '' }}
      - name: Keep only the dependencies in the cache
        run: cargo clean --workspace --target-dir ~/.cache/twinboard-ci/target

  advisories:
    # An advisory can appear without a change here, so it holds no change back.
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install cargo-audit --version 0.23.0 --locked
      - run: cargo audit

  package:
    if: github.event_name != 'pull_request' && github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
        include:
          # A program runs only with a C library that is at least as new as the one it was built with.
          - os: ubuntu-24.04
            image: rust:1.100-bookworm
          - os: ubuntu-24.04-arm
            image: rust:1.100-bookworm
    runs-on: ${{ matrix.os }}
    container: ${{ matrix.image }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - name: The tag must be the version in Cargo.toml
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target wasm32-unknown-unknown
      - run: assets/package.sh
      - uses: actions/upload-artifact@v7
        with:
          name: twinboard-${{ runner.os }}-${{ runner.arch }}
          if-no-files-found: error
          path: |
            target/package/*.deb
            target/package/*.tar.gz
            target/package/*.zip
      - if: matrix.os == 'ubuntu-24.04' && github.ref_type == 'tag'
        run: target/package/twinboard/twinboard web --output target/site
      - if: matrix.os == 'ubuntu-24.04' && github.ref_type == 'tag'
        uses: actions/upload-pages-artifact@v5
        with:
          path: target/site

  release:
    # The tests have never run on real Windows or macOS, so only those on Linux can hold a release back.
    # A package that cannot be built holds it back on any system.
    if: github.ref_type == 'tag'
    needs: [check-all, package]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: twinboard-*
          merge-multiple: true
          path: packages
      - run: |
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes
          gh release upload "$GITHUB_REF_NAME" packages/* --clobber
          gh release edit "$GITHUB_REF_NAME" --draft=false
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}

  pages:
    if: github.ref_type == 'tag'
    needs: [check-all, package]
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
