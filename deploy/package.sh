#!/usr/bin/env bash
# Packs `tidewire` or `tidewire-edge` and its supporting files into a .deb and a .tar.gz. The binary may be for x86_64 or aarch64.
#   deploy/package.sh path/to/binary FOLDER
set -euo pipefail
binary=$(realpath "${1:?path of the binary}")
to=${2:?folder for the packages}
mkdir -p "$to"
to=$(realpath "$to")
cd "$(dirname "$0")/.."

fail() {
  echo "package.sh: $*" >&2
  exit 1
}

case $(readelf --file-header "$binary") in
*X86-64*) machine=x86_64 architecture=amd64 ;;
*AArch64*) machine=aarch64 architecture=arm64 ;;
*) fail "$binary is not a program for x86_64 or aarch64" ;;
esac
if [[ $machine == "$(uname -m)" ]]; then
  run=("$binary") strip=(strip)
else
  run=(deploy/emulate.sh "$machine" "$binary") strip=(deploy/portable.sh "$machine" sh -c '"$TARGET_STRIP" "$@"' sh)
fi
identity=$("${run[@]}" --version)
read -r package version _ <<<"$identity"
case $package in
tidewire)
  units=(tidewire-record tidewire-serve)
  settings=(tidewire tidewire-serve)
  summary="telemetry middleware for robots, plants and trading gateways"
  description="Joins a DDS bus and carries, records, queries, watches and replays typed samples."
  ;;
tidewire-edge)
  units=(tidewire-edge)
  settings=(tidewire-edge)
  summary="the part of Tidewire that runs on a robot or gateway"
  description="Joins a DDS bus and records, replays and forwards typed samples."
  ;;
*) fail "$binary is not tidewire or tidewire-edge" ;;
esac

name=$package-$version-linux-$machine
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The tree below /usr, the same in both packages. Each path has the package's name, so that the two can be installed side by side.
usr=$work/$name
install -Dm755 "$binary" "$usr/bin/$package"
"${strip[@]}" --strip-all "$usr/bin/$package"
"${run[@]}" man "$usr/share/man/man1" >/dev/null
gzip -9n "$usr"/share/man/man1/*.1
complete() { install -d "$(dirname "$usr/share/$2")" && "${run[@]}" completion "$1" >"$usr/share/$2"; }
complete bash "bash-completion/completions/$package"
complete zsh "zsh/vendor-completions/_$package"
complete fish "fish/vendor_completions.d/$package.fish"
install -Dm644 -t "$usr/share/doc/$package" README.md SECURITY.md LICENSE-MIT LICENSE-APACHE
for unit in "${units[@]}"; do
  install -Dm644 -t "$usr/lib/systemd/system" "deploy/package/$unit.service"
done
if [[ $package == tidewire ]]; then
  install -Dm644 -t "$usr/share/tidewire/launch" launch/*.yaml launch/launch.schema.json
  install -Dm644 -t "$usr/share/tidewire/launch/models" launch/models/*.twm
  install -Dm644 -t "$usr/share/tidewire/launch/boards/plant" launch/boards/plant/*.yaml
  install -Dm644 -t "$usr/share/tidewire/launch/boards/exchange" launch/boards/exchange/*.yaml
  # launch/skab.yaml finds its types there.
  install -Dm644 -t "$usr/share/tidewire/examples/skab" examples/skab/*.idl
  cp -r docs "$usr/share/doc/tidewire/docs"
fi

tar -C "$work" --owner=0 --group=0 --sort=name -czf "$to/$name.tar.gz" "$name"
echo "$to/$name.tar.gz"

if ! command -v dpkg-deb >/dev/null; then
  echo "package.sh: no dpkg here, so no .deb" >&2
  exit
fi
root=$work/deb
mkdir -p "$root/DEBIAN" "$root/etc/default"
cp -a "$usr" "$root/usr"
for file in "${settings[@]}"; do
  install -m644 "deploy/package/$file.default" "$root/etc/default/$file"
  echo "/etc/default/$file" >>"$root/DEBIAN/conffiles"
done
# It may hold the cluster secret.
[[ $package != tidewire ]] || chmod 600 "$root/etc/default/tidewire-serve"
install -m755 -t "$root/DEBIAN" deploy/package/postinst deploy/package/prerm

# The dependencies are read from the binary. dpkg-shlibdeps would describe the libraries of this machine instead.
glibc=$(readelf --version-info "$binary" | grep -oP 'Name: GLIBC_\K[0-9.]+' | sort -V | tail -n 1)
depends="libc6 (>= $glibc), ca-certificates"
for library in $(readelf --dynamic "$binary" | grep -oP 'Shared library: \[\K[^]]+'); do
  case $library in
  ld-linux* | libc.* | libdl.* | libm.* | libpthread.* | librt.* | libutil.*) ;;
  libgcc_s.*) depends+=", libgcc-s1 | libgcc1" ;;
  # The package of libcrypto also has libssl.
  libcrypto.so.*) depends+=", libssl${library#*.so.}" ;;
  libssl.*) ;;
  *) fail "the package of $library is unknown" ;;
  esac
done
cat >"$root/DEBIAN/control" <<CONTROL
Package: $package
Version: $version
Architecture: $architecture
Maintainer: The Tidewire developers <noreply@tidewire.invalid>
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: $depends
Section: net
Priority: optional
Description: $summary
 $description
CONTROL
# dpkg reads zstd only from Debian 12 on.
deb=$to/${package}_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz -z2 -b "$root" "$deb" >/dev/null
echo "$deb"
