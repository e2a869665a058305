#!/usr/bin/env bash
# Starts a real Kubernetes of one node, runs a command against it, and ends it all. It needs root, and `deploy/setup.sh kubernetes`.
#   tests/release/kubernetes.sh FOLDER COMMAND...
# It has namespaces of its own, with no route out. FOLDER gets its state and its logs. There are eight volumes of 100Gi.
# The command must import the image `localhost/pause:1` before it starts a pod.
set -euo pipefail
if [[ $$ != 1 ]]; then
  # The containers' cgroups are the only things that outlive the namespaces.
  trap 'find /sys/fs/cgroup/{,*/}k8s.io -depth -type d -delete 2>/dev/null || true' EXIT
  unshare --net --mount --uts --pid --fork --kill-child --mount-proc "$0" "$@"
  exit
fi

state=$(realpath -m "$1")
shift
tools=${TIDEWIRE_VENV:-$HOME/.cache/tidewire/venv}/kubernetes
export PATH=$tools/conda/bin:$tools/debian/usr/bin:$tools/debian/usr/sbin:$PATH:/usr/sbin
export KUBECONFIG=$state/kubeconfig KUBECACHEDIR=$state/cache
node=10.99.0.1
oom_score=$(cat /proc/self/oom_score_adj)

start() { "$@" >"$state/$1.log" 2>&1 & }

until_true() {
  for _ in $(seq 180); do
    ! "$@" &>/dev/null || return 0
    sleep 1
  done
  tail -n 5 "$state"/*.log >&2
  echo "kubernetes.sh: timed out before this succeeded: $*" >&2
  exit 1
}

isolate() {
  hostname node
  ip link set lo up
  ip link add eth0 type veth peer name peer0
  ip address add $node/24 dev eth0
  ip link set peer0 up
  ip link set eth0 up
  ip route add default dev eth0
  for folder in /run /dev/shm /var/log /var/lib /opt; do
    mount -t tmpfs tmpfs $folder
  done
  # The kubelet would set these for the whole machine. It gets private files that already have its values.
  for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${setting#*=}" >"$state/${setting//\//.}"
    mount --bind "$state/${setting//\//.}" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
}

configure() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$state/tokens.csv"
  openssl genrsa -out "$state/account.key" 2048 2>/dev/null
  {
    kubectl config set-cluster one --server https://$node:6443 --insecure-skip-tls-verify
    kubectl config set-credentials admin --token "$token"
    kubectl config set-context one --cluster one --user admin
    kubectl config use-context one
  } >/dev/null

  cat >"$state/cni/10.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.99.1.0/24"}}]}
END
  cat >"$state/containerd.toml" <<END
version = 2
root = "$state/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$tools/debian/usr/lib/cni", conf_dir = "$state/cni"}
END
  cat >"$state/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: $oom_score
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
evictionHard: {nodefs.available: 1%, imagefs.available: 1%}
imageGCHighThresholdPercent: 100
clusterDNS: [$node]
clusterDomain: cluster.local
resolvConf: ""
END
  cat >"$state/Corefile" <<END
.:53 {
  bind $node
  kubernetes cluster.local {
    kubeconfig $KUBECONFIG one
  }
  cache 30
}
END
}

start_all() {
  start etcd --data-dir "$state/etcd"
  start containerd --config "$state/containerd.toml"
  start kube-apiserver --etcd-servers http://localhost:2379 --cert-dir "$state/certs" --advertise-address $node \
    --service-cluster-ip-range 10.99.2.0/24 --token-auth-file "$state/tokens.csv" --authorization-mode RBAC \
    --kubelet-preferred-address-types InternalIP --service-account-issuer https://kubernetes.default.svc \
    --service-account-{,signing-}key-file="$state/account.key"
  until_true kubectl get --raw /readyz

  start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --service-account-private-key-file "$state/account.key"
  start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
  start kubelet --kubeconfig "$KUBECONFIG" --config "$state/kubelet.yaml" --root-dir "$state/kubelet" --cert-dir "$state/certs" \
    --node-ip $node
  start kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --oom-score-adj "$oom_score" --conntrack-max-per-core 0
  start coredns -conf "$state/Corefile"
  until_true kubectl wait --for condition=Ready node/node
  until_true kubectl get serviceaccount default
}

add_volume() {
  mkdir -p "$state/volumes/$1"
  kubectl apply -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume$1}
spec:
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $state/volumes/$1}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node]}]}]}}
END
}

mkdir -p "$state/cni"
isolate
configure
start_all
for number in $(seq 8); do
  add_volume "$number"
done
"$@"
