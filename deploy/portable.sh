#!/usr/bin/env bash
# Builds the binary and the wheel against glibc 2.28, into packages/. It runs as root in a container of AlmaLinux 8:
#   docker run --rm -v "$PWD":/src -v "$(rustc --print sysroot)":/rust:ro almalinux:8 /src/deploy/portable.sh
set -euo pipefail
cd "$(dirname "$0")/.."
OPENSSL=3.5.4
dnf install -y clang-devel cmake gcc-toolset-13-gcc-c++ git make perl-core python3.11 python3.11-pip
export PATH=/rust/bin:/opt/rh/gcc-toolset-13/root/usr/bin:$PATH CARGO_TARGET_DIR=/tmp/target TIDEWIRE_VENV=/tmp/venv

# Linked statically: the systems that these packages run on have different versions of it.
git clone --quiet --depth 1 --branch openssl-$OPENSSL https://github.com/openssl/openssl /tmp/openssl-source
(
  cd /tmp/openssl-source
  ./Configure --prefix=/tmp/openssl --libdir=lib no-shared no-module no-tests no-docs -fPIC
  make -j "$(nproc)" install_sw
)
export OPENSSL_DIR=/tmp/openssl OPENSSL_ROOT_DIR=/tmp/openssl OPENSSL_STATIC=1

# The checkout belongs to another user, and git would not tell the build its commit.
git config --global --add safe.directory "$PWD"
alternatives --set python3 /usr/bin/python3.11
deploy/setup.sh wheel
cargo build --locked --profile demo -p tidewire
install -D "$CARGO_TARGET_DIR/demo/tidewire" packages/portable/tidewire
deploy/wheel.sh build packages --compatibility manylinux_2_28
chown -R --reference=. packages
