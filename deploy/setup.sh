#!/usr/bin/env bash
# Installs what building or testing needs, and says so before it does.
#   deploy/setup.sh build    a C compiler, libclang (bindgen reads the system's headers through it)
#   deploy/setup.sh cyclone  cmake, a C++ compiler and OpenSSL's headers, which building Cyclone DDS needs besides
#   deploy/setup.sh portable cmake, make and Perl, with which deploy/portable.sh builds Cyclone DDS and OpenSSL
#   deploy/setup.sh emulator qemu and cpio, with which the release check boots an aarch64 machine
#   deploy/setup.sh kubernetes  the Kubernetes that the release check starts; it needs micromamba
#   deploy/setup.sh lint     Node.js, the dashboard's build tools, linters for Python in a venv of our own, cargo-deny
#                            and actionlint
#   deploy/setup.sh manual   mdBook
#   deploy/setup.sh wheel    maturin and uv in that venv
#   deploy/setup.sh test     nextest, Node.js, ROS 2, and other vendors' DDS: Fast DDS and Cyclone DDS of the system, Cyclone DDS
#                            and zenoh for Python; clients of InfluxDB; Prometheus' Alertmanager; Chromium; ip, to join network
#                            namespaces; stress-ng and OpenSSH; the pretrained model chronos-bolt-tiny
set -euo pipefail

say() { printf 'setup: %s\n' "$*" >&2; }

as_root() {
  if [[ $(id -u) -eq 0 ]]; then "$@"; else sudo "$@"; fi
}

# Installs Debian/Ubuntu packages as root, through sudo where we are not root.
install_packages() {
  local sudo=()
  if [[ $(id -u) -ne 0 ]]; then
    if ! command -v sudo >/dev/null; then
      say "need root to install: $*"
      say "ask an administrator to run: apt-get install -y $*   then run make again"
      exit 1
    fi
    sudo=(sudo)
  fi
  if ! command -v apt-get >/dev/null; then
    say "this script knows only apt-get; install the equivalents of: $*   then run make again"
    exit 1
  fi
  say "installing with apt-get: $*"
  "${sudo[@]}" apt-get update -qq
  local package offered=()
  for package in "$@"; do
    if [[ -n $(apt-cache search --names-only "^${package//+/\\+}\$") ]]; then
      offered+=("$package")
    elif [[ " ${OPTIONAL[*]} " == *" $package "* ]]; then
      say "this system has no package $package: the tests beside it are skipped"
    else
      offered+=("$package")
    fi
  done
  [[ ${#offered[@]} -eq 0 ]] ||
    DEBIAN_FRONTEND=noninteractive "${sudo[@]}" apt-get install -y -qq "${offered[@]}" >&2
}

# Packages that tests use where the system has them.
OPTIONAL=(libfastrtps-dev libfastcdr-dev cyclonedds-dev cyclonedds-tools influxdb-client chromium faketime fonts-inter)

installed() {
  dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null | grep -qx installed
}

# libclang-cpp is a different library, which bindgen cannot use.
have_libclang() {
  [[ -n ${LIBCLANG_PATH:-} ]] && return 0
  local found
  found=$(ldconfig -p 2>/dev/null || true; compgen -G '/usr/lib/llvm-*/lib/libclang*' || true)
  [[ $found =~ libclang(-[0-9.]+)?\.so ]]
}

# unpack PROGRAM PACKAGE [LIBRARY…]: puts a program that this system lacks beside the tests' Python.
unpack() {
  local program=$1 package=$2 unpacked
  shift 2
  if [[ -e $venv/programs/$program ]] || PATH=$PATH:/usr/sbin command -v "$program" >/dev/null; then
    return
  fi
  unpacked=$(mktemp -d)
  if (cd "$unpacked" && apt-get download -qq "$package" && dpkg-deb -x ./*.deb .) 2>/dev/null; then
    say "unpacked $program into $venv/programs"
    mkdir -p "$venv/programs"
    cp -r "$unpacked/usr/." "$venv/programs/"
    touch "$venv/programs/$program"
    local missing=() library
    for library in "$@"; do
      installed "$library" || missing+=("$library")
    done
    [[ ${#missing[@]} -eq 0 ]] || install_packages "${missing[@]}"
  else
    say "this system has no package $package: the tests beside it are skipped"
  fi
  rm -rf "$unpacked"
}

venv=${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}

# install_python PACKAGE==VERSION…: into the venv, unless the same were there before.
install_python() {
  local stamp
  stamp=$venv/.tidewire-$(sha256sum <<<"$*" | cut -c1-16)
  [[ ! -e $stamp ]] || return 0
  if ! python3 -c 'import venv, ensurepip' 2>/dev/null; then
    install_packages python3 python3-venv python3-pip
  fi
  say "installing into $venv: $*"
  python3 -m venv "$venv"
  "$venv/bin/pip" install --quiet --disable-pip-version-check "$@"
  touch "$stamp"
}

# install_tool NAME VERSION: into the venv, unless the system has it. From conda-forge where micromamba is installed; else cargo
# builds its own subcommands and mdBook, which takes some minutes, and the rest comes from PyPI.
install_tool() {
  ! PATH=$PATH:$venv/bin command -v "$1" >/dev/null || return 0
  say "installing into $venv: $1 $2"
  if command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --prefix "$venv/conda/$1" --channel conda-forge "$1=$2" >&2
    mkdir -p "$venv/bin"
    ln -sf "$venv/conda/$1/bin/$1" "$venv/bin/$1"
  elif [[ $1 == cargo-* || $1 == mdbook ]]; then
    env -u CARGO_TARGET_DIR cargo install --locked --root "$venv" "$1@$2"
  else
    install_python "$1-py"
  fi
}

# The distributions' own Node.js is too old.
require_node() {
  local wanted=26 found
  if ! command -v node >/dev/null && command -v micromamba >/dev/null; then
    say "installing into $venv: Node.js $wanted"
    micromamba create --quiet --yes --prefix "$venv/conda/nodejs" --channel conda-forge "nodejs=$wanted" >&2
    mkdir -p "$venv/bin"
    ln -sf "$venv"/conda/nodejs/bin/{node,npm} "$venv/bin"
  fi
  found=$(node --version 2>/dev/null | grep -oP '^v\K[0-9]+' || echo 0)
  if ((found < wanted)); then
    say "Node.js $wanted or newer is missing; install it from https://nodejs.org, then run make again"
    exit 1
  fi
}

# The tools that check and build the dashboard.
install_page() {
  local page stamp PATH=$PATH:$venv/bin
  require_node
  page=$(dirname "${BASH_SOURCE[0]}")/../recorder/server/page
  stamp=$page/node_modules/.tidewire-$(sha256sum "$page/package-lock.json" | cut -c1-16)
  [[ ! -e $stamp ]] || return 0
  say "installing what $page/package.json names"
  (cd "$page" && npm ci --silent)
  touch "$stamp"
}

# fetch_model OWNER/NAME FILE SHA256: into the venv, since tests have no network.
fetch_model() {
  local file=$venv/models/${1#*/}/$2
  ! sha256sum --check --status <<<"$3  $file" 2>/dev/null || return 0
  say "downloading into $venv/models: $1/$2"
  curl --fail --silent --show-error --location --retry 3 --create-dirs --output "$file.part" \
    "${HF_ENDPOINT:-https://huggingface.co}/$1/resolve/main/$2"
  if ! sha256sum --check --status <<<"$3  $file.part"; then
    say "$1/$2 is not the file that the tests' reference was made with: its SHA-256 is not $3"
    exit 1
  fi
  mv "$file.part" "$file"
}

# What Cyclone DDS is built with.
install_cyclone() {
  local missing=()
  command -v cmake >/dev/null || missing+=(cmake)
  command -v make >/dev/null && command -v c++ >/dev/null || missing+=(build-essential)
  # For DDS Security; found by pkg-config.
  command -v pkg-config >/dev/null || missing+=(pkg-config)
  pkg-config --exists openssl 2>/dev/null || missing+=(libssl-dev)
  [[ ${#missing[@]} -eq 0 ]] || install_packages "${missing[@]}"
}

case "${1:-}" in
build)
  missing=()
  command -v cc >/dev/null || missing+=(build-essential)
  have_libclang || missing+=(libclang-dev)
  [[ ${#missing[@]} -eq 0 ]] || install_packages "${missing[@]}"
  if ! command -v cargo >/dev/null; then
    say "cargo is missing; install Rust 1.100 or newer from https://rustup.rs, then run make again"
    exit 1
  fi
  ;;
cyclone)
  install_cyclone
  ;;
portable)
  missing=()
  command -v cmake >/dev/null || missing+=(cmake)
  command -v make >/dev/null || missing+=(make)
  perl -MFindBin -MIPC::Cmd -e 1 2>/dev/null || missing+=(perl)
  [[ ${#missing[@]} -eq 0 ]] || install_packages "${missing[@]}"
  ;;
emulator)
  missing=()
  command -v qemu-system-aarch64 >/dev/null || missing+=(qemu-system-arm)
  command -v cpio >/dev/null || missing+=(cpio)
  [[ ${#missing[@]} -eq 0 ]] || install_packages "${missing[@]}"
  ;;
kubernetes)
  if [[ ! -e $venv/kubernetes/conda/bin/kubelet ]]; then
    if ! command -v micromamba >/dev/null; then
      say "Kubernetes comes from conda-forge: install micromamba (https://mamba.readthedocs.io), then try again"
      exit 1
    fi
    say "installing Kubernetes into $venv/kubernetes"
    micromamba create --quiet --yes --prefix "$venv/kubernetes/conda" --channel conda-forge \
      kubernetes-{server,node,client}=1.34.3 etcd=3.4.16 coredns=1.8.4 >&2
  fi
  # Installing these would start a service, and replace Docker's own.
  "$(dirname "${BASH_SOURCE[0]}")/unpack-debian.sh" "$venv/kubernetes/debian" bookworm amd64 \
    containerd runc catatonit containernetworking-plugins
  [[ -x /usr/sbin/nft ]] || install_packages nftables
  ;;
lint)
  install_page
  install_python ruff==0.17.8 mypy==2.5.0 websockets==17.4 kubernetes-validate==1.37.0 numpy==2.4.6 \
    pyarrow-stubs==20.0.0.20260819 duckdb==2.0.1 mcap==1.6.0
  install_tool cargo-deny 0.19.0
  install_tool actionlint 1.7.12
  ;;
manual)
  install_tool mdbook 0.5.2
  ;;
wheel)
  install_python maturin==1.17.0 patchelf==0.19.3.0 uv==0.13.15
  ;;
test)
  install_cyclone
  install_page
  # Tests across network namespaces make their links with it.
  command -v ip >/dev/null || install_packages iproute2
  # Tests of DDS Security make their keys with it.
  command -v openssl >/dev/null || install_packages openssl
  # The server's tests use it as an HTTP client.
  command -v curl >/dev/null || install_packages curl
  fetch_model amazon/chronos-bolt-tiny config.json 278f0086733031635fb1c861cb01c1bad6477420c7fcb19381a2993e335785e0
  fetch_model amazon/chronos-bolt-tiny model.safetensors 75068728d376d2bec670379eeef4bfb4d24c0cfe24d957451f8d19b447030a32
  # The Protobuf schema is checked with it.
  command -v protoc >/dev/null || install_packages protobuf-compiler
  # .ci/release-check.sh reads the manual pages of the packages.
  command -v man >/dev/null || install_packages man-db
  # It also makes the root of the container.
  [[ -x /usr/sbin/debootstrap ]] || install_packages debootstrap
  install_python cyclonedds==11.0.1 eclipse-zenoh==1.10.2 influxdb==5.3.2 influxdb-client==1.50.0 \
    influxdb3-python==0.21.0 adbc-driver-flightsql==1.13.0 pyarrow==26.0.1 websockets==17.4 \
    grpcio-tools==1.86.0 schemathesis==4.32.5 mcap==1.6.0 mcap-ros2-support==0.6.0 rosbags==0.11.9 \
    'moto[s3]==5.2.7' flask==3.1.3 flask-cors==6.0.5 asammdf==8.8.35 rerun-sdk==0.36.3 robo-ws-bridge==0.11.0 \
    openpyxl==3.1.5 xlsxwriter==3.3.7 pandas==3.1.2 zstandard==0.26.0 \
    duckdb==2.0.1 flightsql-dbapi==0.2.2 sqlalchemy==1.4.54 aiosmtpd==1.4.6 slack-sdk==3.53.0 microsoft-teams-cards==2.1.1 pydantic==2.14.4
  command -v cargo-nextest >/dev/null || [[ -e $venv/bin/cargo-nextest ]] ||
    env -u CARGO_TARGET_DIR cargo install --locked --root "$venv" cargo-nextest@0.9.143
  # rosidl compiles against it.
  python3 -c 'import os, sysconfig; assert os.path.exists(sysconfig.get_path("include") + "/Python.h")' 2>/dev/null ||
    install_packages python3-dev
  for release in kilted jazzy; do
    "$(dirname "${BASH_SOURCE[0]}")/../.ci/ros.sh" $release "$venv/ros-$release"
  done
  # Try only once: a package that the system lacks now will still be missing on the next run.
  asked=$venv/.tidewire-packages-1
  missing=()
  for package in g++ iproute2 util-linux "${OPTIONAL[@]}"; do
    installed "$package" || missing+=("$package")
  done
  if [[ ${#missing[@]} -gt 0 && "$(cat "$asked" 2>/dev/null)" != "${missing[*]}" ]]; then
    install_packages "${missing[@]}"
    still=()
    for package in "${missing[@]}"; do
      installed "$package" || still+=("$package")
    done
    echo "${still[*]}" >"$asked"
  fi
  # Installing their packages would start services, so only the programs are unpacked.
  unpack influxd influxdb
  unpack prometheus prometheus
  unpack prometheus-alertmanager prometheus-alertmanager
  # Debian's looks for its templates there alone.
  templates=prometheus/alertmanager
  if [[ -d $venv/programs/share/$templates && ! -e /usr/share/$templates ]]; then
    as_root mkdir -p "/usr/share/${templates%/*}" && as_root cp -r "$venv/programs/share/$templates" "/usr/share/$templates" ||
      say "no templates in /usr/share/$templates: the test beside the Alertmanager is skipped"
  fi
  unpack collectd collectd-core libcurl3-gnutls libyajl2
  # Tests of the resource manager load the CPUs, and start nodes over SSH.
  command -v stress-ng >/dev/null || install_packages stress-ng
  command -v ssh >/dev/null || install_packages openssh-client
  unpack sshd openssh-server libwrap0
  # The test of power cuts makes file systems with them.
  [[ -x /usr/sbin/mkfs.ext4 ]] || install_packages e2fsprogs
  [[ -x /usr/sbin/mkfs.xfs ]] || install_packages xfsprogs
  # An MQTT broker, its clients, and an independent publisher of Sparkplug B.
  unpack mosquitto mosquitto libcjson1 libdlt2 libwrap0
  unpack mosquitto_sub mosquitto-clients libcjson1 libmosquitto1
  install_python pysparkplug==0.6.1 paho-mqtt==1.6.1
  ;;
*)
  say "usage: deploy/setup.sh build|cyclone|portable|emulator|kubernetes|lint|manual|wheel|test"
  exit 2
  ;;
esac
