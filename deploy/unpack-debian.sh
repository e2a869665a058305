#!/usr/bin/env bash
# Unpacks packages of any Debian release and architecture into a folder, without their dependencies. It installs nothing, and does
# nothing if FOLDER already has them. A name may be one of apt's patterns.
#   deploy/unpack-debian.sh FOLDER SUITE ARCHITECTURE PACKAGE...
set -euo pipefail
to=$(realpath -m "${1:?usage: deploy/unpack-debian.sh FOLDER SUITE ARCHITECTURE PACKAGE...}")
suite=$2 architecture=$3
stamp=$to/.unpacked-$(sha256sum <<<"${*:2}" | cut -c1-16)
shift 3
[[ ! -e $stamp ]] || exit 0

echo "setup: unpacking into $to, from Debian $suite for $architecture: $*" >&2
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
if [[ ! -e $keyring ]]; then
  echo "setup: that needs apt and Debian's keys: apt-get install debian-archive-keyring" >&2
  exit 1
fi
mirror=${TIDEWIRE_DEBIAN_MIRROR:-http://deb.debian.org/debian}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p lists/partial "$to"
echo "deb [signed-by=$keyring] $mirror $suite main" >sources.list
cat >apt.conf <<END
Dir::Cache "$work";
Dir::Etc::SourceList "$work/sources.list";
Dir::Etc::SourceParts "/dev/null";
Dir::State::Lists "$work/lists";
Dir::State::Status "/dev/null";
APT::Architecture "$architecture";
#clear APT::Architectures;
APT::Architectures { "$architecture"; };
APT::Sandbox::User "$(id -un)";
Acquire::Languages "none";
END
apt-get -qq -c apt.conf --error-on=any update
apt-get -qq -c apt.conf download "$@"
for package in *.deb; do
  dpkg-deb -x "$package" "$to"
done
touch "$stamp"
