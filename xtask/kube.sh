#!/bin/bash
# A real one-node Kubernetes for `cargo xtask kubernetes`.
#   kube.sh check               fail unless this machine can run it
#   kube.sh run COMMAND...      start the cluster, run the command in it, and remove the cluster
#   kube.sh image NAME FILE...  in the cluster: load the image test.invalid/NAME:1, whose entry point is the first file
# KUBE_LOGS is the folder for logs. Programs and CNI plugins come from PATH.
#
# The cluster has private network, mount, PID, UTS, IPC and cgroup namespaces. Its state is in memory, and the host's
# root file system and kernel settings are read-only. This prevents accidents; it does not contain hostile code.
set -euo pipefail
D=/run/kube SELF=$(realpath "$0")

fail() { echo "$*" >&2; exit 1; }
await() { local end=$((SECONDS + 180)); until "$@" &>/dev/null; do ((SECONDS < end)) || fail "timed out: $*"; sleep 0.5; done; }
start() { "$@" &>"$KUBE_LOGS/$1.log" & }

check() {
    [ "$(uname -sm)" = "Linux x86_64" ] || fail "the cluster needs Linux on x86_64"
    unshare --net --mount true 2>/dev/null || fail "the cluster needs root; in a container, also --privileged"
    [ -w /sys/fs/cgroup/memory/tasks ] ||
        fail "the cluster needs cgroup v1; use a virtual machine booted with systemd.unified_cgroup_hierarchy=0"
    [[ $SELF != /run/* && $SELF != /var/lib/* ]] || fail "the cluster hides /run and /var/lib; move the repository"
}

# The cluster's cgroups are children of the caller's, so that the caller's limits still hold.
cgroups() { sed -E "/^0:/d; s|^[0-9]+:(name=)?([^:]*):(.*)|/sys/fs/cgroup/\2\3/kube-$$|" /proc/$$/cgroup; }

enter_cgroups() {
    for dir in $(cgroups); do
        mkdir "$dir"
        [ ! -e "$dir/cpuset.cpus" ] || for f in cpus mems; do cat "$dir/../cpuset.$f" >"$dir/cpuset.$f"; done
        echo $BASHPID >"$dir/cgroup.procs"
    done
}

# The kernel removes the processes, mounts and network with the first process of the namespace. Only cgroups remain.
clean_up() {
    trap '' INT TERM HUP
    for job in $(jobs -pr); do kill -KILL "$job" && wait "$job" || true; done 2>/dev/null
    for dir in $(cgroups); do [ ! -d "$dir" ] || await find "$dir" -depth -type d -delete; done
}

# Leaves writable: the state, the logs, the sysctls of our network, and our cgroups.
shield() {
    for dir in /run /var/lib /var/log /dev/shm; do mount -n -t tmpfs tmpfs $dir; done
    mkdir -p $D/fs; mount --bind "$KUBE_LOGS" "$KUBE_LOGS"
    mount --bind /proc/sys /proc/sys; mount --bind /proc/sys/net /proc/sys/net
    # The kubelet insists on these values. It reads them from plain files; the kernel keeps its own.
    for pair in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
        echo "${pair#*=}" >"$D/fs/${pair#*/}"; mount --bind -o ro "$D/fs/${pair#*/}" "/proc/sys/${pair%=*}"
    done
    umount -l /sys; mount -t sysfs sysfs /sys; mount -t tmpfs tmpfs /sys/fs/cgroup
    for name in $(grep -v ^0: /proc/self/cgroup | cut -d: -f2); do
        mount --mkdir -t cgroup -o "${name/name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
    done
    for dir in / /sys /proc/sys; do mount -o remount,bind,ro $dir; done
    if [ -w /proc/sys/vm/swappiness ] || [ -w /etc ]; then fail "the host is still writable"; fi
    cd "$D"; export HOME=$D TMPDIR=/run KUBECONFIG=$D/kubeconfig no_proxy='*' NO_PROXY='*'
    hostname kube; ip link set lo up
    ip link add cni0 address 02:00:00:00:00:01 type bridge; ip addr add 10.88.0.1/24 dev cni0; ip link set cni0 up
    ip route add default dev cni0
    # When a Service gets its first endpoint, kube-proxy removes its REJECT rule some milliseconds before it adds the
    # DNAT rule. A SYN in between would leave a conntrack entry without NAT, so that for two minutes a connection from
    # the same source port would fail with "No route to host". A rejected packet leaves no entry.
    iptables -A OUTPUT -d 10.96.0.0/24 -j REJECT
}

control_plane() {
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2) token; token=$(openssl rand -hex 16)
    openssl req -x509 "${key[@]}" -subj /CN=test-ca -keyout ca.key -out ca.crt
    openssl req -x509 "${key[@]}" -subj /CN=api -keyout api.key -out api.crt -CA ca.crt -CAkey ca.key \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,IP:10.88.0.1,IP:10.96.0.1
    openssl genrsa -out sa.key 2048
    echo "$token,admin,admin,system:masters" >tokens.csv
    cat >kubeconfig <<END
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: c}}],
 clusters: [{name: c, cluster: {server: "https://127.0.0.1:6443", certificate-authority: ca.crt}}],
 users: [{name: c, user: {token: "$token"}}]}
END
    start etcd --data-dir etcd
    start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.88.0.1 \
        --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
        --service-account-key-file sa.key --service-account-signing-key-file sa.key \
        --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/24 \
        --kubelet-preferred-address-types InternalIP
    await curl -fsS --cacert ca.crt https://127.0.0.1:6443/readyz
}

node() {
    mkdir cni; cat >cni/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
 "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}}]}
END
    cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "test.invalid/pause:1"
restrict_oom_score_adj = true # no pod is safer from the OOM killer than the rest of the machine
cni = { bin_dir = "$(dirname "$(command -v host-local)")", conf_dir = "$D/cni" }
END
    cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
failSwapOn: false
evictionHard: { memory.available: 1Mi }
imageGCHighThresholdPercent: 100
resolvConf: ""
clusterDNS: [127.0.0.1] # there is no DNS; look-ups fail at once
volumePluginDir: $D/volumes
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
END
    start containerd --config containerd.toml
    start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
        --root-ca-file ca.crt --flex-volume-plugin-dir volumes
    start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    await ctr version
    echo 'int pause(void); int main(void) { for (;;) pause(); }' | cc -x c -o pause -
    image pause pause
    start kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip 10.88.0.1
    await kubectl wait node/kube --for condition=Ready --timeout 0
    start kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.88.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0
    await kubectl get serviceaccount default
    await curl -fsS -m 1 --cacert ca.crt https://10.96.0.1/readyz
}

# An OCI archive of one layer: the files in its root directory, and the libraries that they need.
image() {
    local name=test.invalid/$1:1 type=application/vnd.oci.image work; shift
    work=$(mktemp -d -p "$D"); mkdir -p "$work/root" "$work/blobs/sha256"; cp "$@" "$work/root"
    { ldd "$@" 2>/dev/null || true; } | sed -n 's|^\s[^/]*\(/\S*\).*|\1|p' | sort -u | xargs -r cp --parents -t "$work/root"
    blob() {
        cat >"$work/b"; local sum size; sum=$(sha256sum <"$work/b" | cut -c-64) size=$(stat -c%s "$work/b")
        mv "$work/b" "$work/blobs/sha256/$sum"
        echo "{\"mediaType\": \"$type.$1\", \"digest\": \"sha256:$sum\", \"size\": $size}"
    }
    local layer; layer=$(tar -cC "$work/root" . | blob layer.v1.tar)
    jq "{os: \"linux\", architecture: \"amd64\", config: {Entrypoint: [\"/${1##*/}\"]},
         rootfs: {type: \"layers\", diff_ids: [.digest]}}" <<<"$layer" | blob config.v1+json >"$work/config"
    jq "{schemaVersion: 2, config: ., layers: [$layer]}" "$work/config" | blob manifest.v1+json |
        jq "{schemaVersion: 2, manifests: [.annotations[\"io.containerd.image.name\"] = \"$name\"]}" >"$work/index.json"
    echo '{"imageLayoutVersion": "1.0.0"}' >"$work/oci-layout"
    tar -cC "$work" oci-layout index.json blobs | ctr -n k8s.io images import -
    rm -r "$work"
}

case ${1:-} in
check) check ;;
run)
    shift; check; trap clean_up EXIT; trap 'trap "" INT TERM HUP; exit 130' INT TERM HUP
    (
        enter_cgroups
        exec setpriv --pdeathsig KILL setsid \
            unshare --net --mount --pid --uts --ipc --cgroup --mount-proc --kill-child "$SELF" inside "$@"
    ) &
    wait $! ;;
inside)
    shift; [ $$ = 1 ]; umask 022; shield
    trap 'tail -n 5 "$KUBE_LOGS/start.log" >&2' EXIT
    (control_plane; node) &>"$KUBE_LOGS/start.log"
    trap - EXIT
    "$@" ;;
image) shift; image "$@" ;;
*) sed -n '2,6s/^# //p' "$SELF"; exit 2 ;;
esac
