#!/usr/bin/env bash
# Runs a build for x86_64 or aarch64, on either of them. What it builds needs only glibc 2.28, and has OpenSSL linked in.
#   deploy/portable.sh aarch64 cargo build --locked --profile demo -p tidewire-edge
#   deploy/portable.sh x86_64 deploy/wheel.sh build packages --compatibility manylinux_2_28
# Cargo puts the programs into $CARGO_TARGET_DIR/MACHINE-unknown-linux-gnu. The first run installs the tools, and needs micromamba.
set -euo pipefail
OPENSSL_CRATE=300.6.1+3.6.3
GCC=14.3.0
GLIBC=2.28

say() { printf 'portable: %s\n' "$*" >&2; }
fail() {
  say "$@"
  exit 1
}

(($# > 1)) || fail "usage: deploy/portable.sh x86_64|aarch64 COMMAND..."
machine=$1
shift
case $machine in
x86_64) conda_platform=linux-64 ;;
aarch64) conda_platform=linux-aarch64 ;;
*) fail "$machine is not x86_64 or aarch64" ;;
esac
deploy=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/tidewire
target=$machine-unknown-linux-gnu
gcc=$cache/portable/$machine/gcc-$GCC-glibc-$GLIBC
tool=$gcc/bin/$machine-conda-linux-gnu
sysroot=$gcc/$machine-conda-linux-gnu/sysroot
openssl=$cache/portable/$machine/openssl-${OPENSSL_CRATE#*+}

install_gcc() {
  [[ ! -e $gcc/installed ]] || return 0
  command -v micromamba >/dev/null ||
    fail "the compiler for glibc $GLIBC comes from conda-forge: install micromamba (https://mamba.readthedocs.io), then try again"
  say "installing GCC $GCC into $gcc"
  micromamba create --quiet --yes --prefix "$gcc" --channel conda-forge \
    "gxx_impl_$conda_platform=$GCC" "sysroot_$conda_platform=$GLIBC" >&2
  # These specs would make each program look for its libraries in the compiler's folder.
  sed -i "s|-rpath $gcc/lib||" "$gcc/lib/gcc/$machine-conda-linux-gnu/$GCC/specs"
  touch "$gcc/installed"
}

# The systems that the programs run on have different versions of OpenSSL, so it is linked statically.
install_openssl() (
  [[ ! -e $openssl/installed ]] || return 0
  say "building OpenSSL in $openssl (some minutes)"
  rm -rf "$openssl"
  mkdir -p "$openssl/build"
  cd "$openssl/build"
  # The crate ships OpenSSL's sources, and cargo checks their checksum.
  cargo info --quiet "openssl-src@$OPENSSL_CRATE" >/dev/null
  sources=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"openssl-src-$OPENSSL_CRATE"/openssl)
  # IMPORTANT: OpenSSL trusts the files in the folders that it is configured with, so these must be folders that only root can write.
  # It loads neither modules nor the system's openssl.cnf, which are made for another version.
  perl "${sources[0]}/Configure" "linux-$machine" --cross-compile-prefix="$tool-" --prefix=/usr --libdir=lib --openssldir=/etc/ssl \
    no-autoload-config no-dso no-shared no-module no-legacy no-quic no-apps no-tests no-docs \
    -O2 -fPIC -ffunction-sections -fdata-sections >../log 2>&1 &&
    make -j "$(nproc)" install_dev DESTDIR="$openssl" >>../log 2>&1 ||
    fail "the build of OpenSSL failed, see $openssl/log"
  rm -rf "$openssl/build"
  touch "$openssl/installed"
)

install_rust_target() {
  [[ ! -d $("${RUSTC:-rustc}" --print target-libdir --target "$target") ]] || return 0
  say "installing Rust's standard library for $machine"
  rustup target add "$target" >&2 || fail "rustc cannot build for $machine: install its standard library for $target, then try again"
}

"$deploy/setup.sh" build
"$deploy/setup.sh" portable
install_rust_target
install_gcc
install_openssl

# Cargo shares build scripts and macros with ordinary builds, and would compile everything again if their settings changed. So each
# setting names the target, and the linker is one of the flags, which cargo keeps from them.
suffix=${target//-/_}
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$cache/target} CARGO_BUILD_TARGET=$target
# For the machine that the build runs on, such a setting also reaches the build scripts' own dependencies. So that build shares none.
[[ $machine != "$(uname -m)" ]] || export CARGO_BUILD_BUILD_DIR=$CARGO_TARGET_DIR/portable
export RUSTFLAGS="${RUSTFLAGS:-} -C linker=$tool-gcc"
export "CC_$suffix=$tool-gcc" "CXX_$suffix=$tool-g++" "AR_$suffix=$tool-ar"
export "BINDGEN_EXTRA_CLANG_ARGS_$suffix=--sysroot=$sysroot"
export "${suffix^^}_OPENSSL_DIR=$openssl/usr" "${suffix^^}_OPENSSL_STATIC=1"
# Cyclone DDS finds OpenSSL through CMake, which reads only this name.
export OPENSSL_ROOT_DIR=$openssl/usr
# deploy/package.sh needs this for a binary of the other machine.
export TARGET_STRIP=$tool-strip
[[ $machine == "$(uname -m)" ]] || export "CARGO_TARGET_${suffix^^}_RUNNER=$deploy/emulate.sh $machine"
exec "$@"
