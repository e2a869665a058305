#!/bin/sh
# Runs a command with a /dev/shm and a network of its own: loopback and one unconnected link. Parallel tests then cannot interfere,
# and no multicast leaves the machine. Where that is not permitted, the command runs without isolation.
# Otherwise TEST_IS_ISOLATED is set, and the command may change mounts.
#   .ci/isolate.sh COMMAND...
unshare --net --mount true 2>/dev/null || exec "$@"
export TEST_IS_ISOLATED=1
# From domain 102 on, the ports of DDS lie in the range of ephemeral ports, where another socket could take one by chance.
# With the check for duplicates, the IPv6 addresses of the link would appear up to two seconds later. Chromium takes that for a change
# of network, and aborts the requests that it has open.
exec unshare --net --mount sh -c 'for domain in $(seq 101 214); do
  ports=${ports:+$ports,}$((7400 + 250 * domain))-$((7400 + 250 * domain + 139))
done
echo "$ports" >/proc/sys/net/ipv4/ip_local_reserved_ports
[ ! -d /proc/sys/net/ipv6 ] || echo 0 | tee /proc/sys/net/ipv6/conf/all/accept_dad >/proc/sys/net/ipv6/conf/default/accept_dad
mount -t tmpfs tmpfs /dev/shm
ip -batch - <<END && exec "$@"
link set lo up
link add eth0 type veth peer name peer0
addr add 10.77.255.1/24 dev eth0
link set peer0 up
link set eth0 up
route add default dev eth0
END' sh "$@"
