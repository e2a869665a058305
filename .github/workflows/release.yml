# The tag vVERSION builds the packages, the wheels and the images, runs them, and publishes them.
# Started by hand, it builds and runs them only.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        include:
          - { machine: x86_64, runner: ubuntu-24.04 }
          - { machine: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    env:
      MACHINE: ${{ matrix.machine }}
      CARGO_TARGET_DIR: ${{ github.workspace }}/target
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - name: The tag is the version
        if: github.ref_type == 'tag'
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Build against glibc 2.28
        run: |
          rustup toolchain install 1.100 --profile minimal
          make release MACHINES="$MACHINE"
          rm release/SHA256SUMS # the job `publish` writes one for both machines
      - name: Both images run
        run: |
          docker run --rm tidewire-edge record -d /data/recording --for 2s
          docker run --rm tidewire serve --for 2s
      - name: The wheel fits on PyPI
        run: test "$(stat -c %s release/tidewire-*.whl)" -lt 100000000
      - name: Demo of the archive and the wheel, on glibc 2.28
        run: |
          docker run --rm --shm-size 1g -v "$PWD/release":/packages:ro -w /tmp almalinux:8 sh -euc '
            tar -xzf /packages/tidewire-[0-9]*.tar.gz
            tidewire-*/bin/tidewire demo --for 10s view:=false
            dnf install -y python3.11 python3.11-pip
            python3.11 -m pip install uv
            uvx --python python3.11 --from /packages/tidewire-*.whl tidewire demo --for 10s view:=false'
      - name: Both .deb files, side by side on Ubuntu 20.04
        run: |
          docker run --rm --shm-size 1g -v "$PWD/release":/packages:ro -w /tmp ubuntu:20.04 sh -euc '
            apt-get update
            DEBIAN_FRONTEND=noninteractive apt-get install -y /packages/*.deb
            tidewire-edge record -d recording --for 2s
            tidewire demo --for 10s view:=false'
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ matrix.machine }}
          path: release/

  publish:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      # PyPI's trusted publishing.
      id-token: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: release
          merge-multiple: true
      - run: deploy/release.sh release checksums
      - run: mkdir wheels && cp release/*.whl wheels/
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: wheels
      - run: gh release create "$GITHUB_REF_NAME" release/* --repo "$GITHUB_REPOSITORY" --generate-notes
        env:
          GH_TOKEN: ${{ github.token }}
