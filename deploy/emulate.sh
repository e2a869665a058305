#!/usr/bin/env bash
# Runs a program for x86_64 or aarch64 under qemu, with the C library of Debian 11. That is glibc 2.31, as on Ubuntu 20.04.
#   deploy/emulate.sh MACHINE PROGRAM [ARGUMENT...]
#   deploy/emulate.sh MACHINE        only prints the folder that has this as the script `run`, and the libraries in `root`
set -euo pipefail
machine=${1:?usage: deploy/emulate.sh x86_64|aarch64 [PROGRAM [ARGUMENT...]]}
shift
case $machine in
x86_64) architecture=amd64 ;;
aarch64) architecture=arm64 ;;
*)
  echo "emulate.sh: $machine is not x86_64 or aarch64" >&2
  exit 2
  ;;
esac
unpack=$(dirname "$0")/unpack-debian.sh
emulator=${XDG_CACHE_HOME:-$HOME/.cache}/tidewire/emulator
folder=$emulator/$machine

if [[ ! -e $folder/run ]]; then
  # Before version 10, qemu lacks socket options that DDS needs. Debian links it statically.
  "$unpack" "$emulator/qemu-user" trixie "$(dpkg --print-architecture)" qemu-user
  "$unpack" "$folder/root" bullseye "$architecture" libc6 libgcc-s1
  # An absolute link would lead to the loader of this machine.
  [[ $machine != x86_64 ]] || ln -sf ../lib/x86_64-linux-gnu/ld-2.31.so "$folder/root/lib64/ld-linux-x86-64.so.2"
  install /dev/stdin "$folder/run" <<END
#!/bin/sh
exec "$emulator/qemu-user/usr/bin/qemu-$machine" -L "$folder/root" "\$@"
END
fi
(($# == 0)) || exec "$folder/run" "$@"
echo "$folder"
