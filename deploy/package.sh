#!/usr/bin/env bash
# Packs a built binary and its supporting files into a .deb and a .tar.gz.
#   deploy/package.sh path/to/tidewire FOLDER
set -euo pipefail
binary=$(realpath "${1:?path of the tidewire binary}")
to=${2:?folder for the packages}
mkdir -p "$to"
to=$(realpath "$to")
cd "$(dirname "$0")/.."

version=$("$binary" --version | awk '{print $2}')
machine=$(uname -m)
name=tidewire-$version-linux-$machine
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The tree below /usr, the same in both packages.
usr=$work/$name
install -Dm755 "$binary" "$usr/bin/tidewire"
strip --strip-all "$usr/bin/tidewire"
"$binary" man "$usr/share/man/man1" >/dev/null
gzip -9n "$usr"/share/man/man1/*.1
complete() { install -d "$(dirname "$usr/share/$2")" && "$binary" completion "$1" >"$usr/share/$2"; }
complete bash bash-completion/completions/tidewire
complete zsh zsh/vendor-completions/_tidewire
complete fish fish/vendor_completions.d/tidewire.fish
install -Dm644 -t "$usr/share/tidewire/launch" launch/*.yaml launch/launch.schema.json
install -Dm644 -t "$usr/share/tidewire/launch/models" launch/models/*.twm
install -Dm644 -t "$usr/share/tidewire/launch/boards/plant" launch/boards/plant/*.yaml
install -Dm644 -t "$usr/share/tidewire/launch/boards/exchange" launch/boards/exchange/*.yaml
# launch/skab.yaml finds its types there.
install -Dm644 -t "$usr/share/tidewire/examples/skab" examples/skab/*.idl
install -Dm644 -t "$usr/share/doc/tidewire" README.md LICENSE-MIT LICENSE-APACHE
cp -r docs "$usr/share/doc/tidewire/docs"
install -Dm644 -t "$usr/lib/systemd/system" deploy/package/*.service

tar -C "$work" --owner=0 --group=0 --sort=name -czf "$to/$name.tar.gz" "$name"
echo "$to/$name.tar.gz"

if ! command -v dpkg-shlibdeps >/dev/null; then
  echo "package.sh: no dpkg-dev here, so no .deb: apt-get install dpkg-dev" >&2
  exit
fi
root=$work/deb
mkdir -p "$root/DEBIAN" "$root/etc/default" "$work/debian"
cp -a "$usr" "$root/usr"
install -m644 deploy/package/tidewire.default "$root/etc/default/tidewire"
# It may hold the cluster secret.
install -m600 deploy/package/tidewire-serve.default "$root/etc/default/tidewire-serve"
install -m755 -t "$root/DEBIAN" deploy/package/postinst deploy/package/prerm
printf '/etc/default/%s\n' tidewire tidewire-serve >"$root/DEBIAN/conffiles"
# dpkg-shlibdeps finds the libraries' packages; it wants a source package's control file beside it.
printf 'Source: tidewire\n' >"$work/debian/control"
depends=$(cd "$work" && dpkg-shlibdeps -O deb/usr/bin/tidewire 2>/dev/null | sed -n 's/^shlibs:Depends=//p')
architecture=$(dpkg --print-architecture)
cat >"$root/DEBIAN/control" <<CONTROL
Package: tidewire
Version: $version
Architecture: $architecture
Maintainer: The Tidewire developers <noreply@tidewire.invalid>
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: $depends, ca-certificates
Section: net
Priority: optional
Description: telemetry middleware for robots, plants and trading gateways
 Joins a DDS bus and carries, records, queries, watches and replays typed samples.
CONTROL
# dpkg reads zstd only from Debian 12 on.
dpkg-deb --root-owner-group -Zxz -z2 -b "$root" "$to/tidewire_${version}_$architecture.deb" >/dev/null
echo "$to/tidewire_${version}_$architecture.deb"
