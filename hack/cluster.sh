#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
usage() {
	cat >&2 <<'END'
Runs a real one-node Kubernetes cluster in private namespaces. Needs root and micromamba.

  hack/cluster.sh up [HELM_FLAG...]              start a new cluster and install Drover
  hack/cluster.sh down                           stop it; its logs remain
  hack/cluster.sh install RELEASE [HELM_FLAG...] load an image, and install or upgrade its chart
  hack/cluster.sh load RELEASE                   load an image, and print its tag
  hack/cluster.sh import NAME:TAG DIRECTORY      load a directory as an image
  hack/cluster.sh start|stop|kill|restart COMPONENT
  hack/cluster.sh kubectl|helm ARGUMENT...       run the client with the cluster's kubeconfig
  hack/cluster.sh exec COMMAND...                run a command on the node, such as ctr

RELEASE is "current" for the binaries in bin/, or a released commit. COMPONENT is etcd, kube-apiserver, kube-controller-manager,
kube-scheduler, containerd or kubelet. CLUSTER names the cluster's directory; the default is dist/cluster. "up" also reads:

  DROVER           the release to install; default "current", or "none"
  KUBELET_CONFIG   KubeletConfiguration fields in YAML, which override the defaults
  AUDIT            1 logs all writes to log/audit.log; any other value is the path of an audit policy
  KUBE_APISERVER_FLAGS, KUBE_CONTROLLER_MANAGER_FLAGS, KUBE_SCHEDULER_FLAGS, KUBELET_FLAGS
  OWNER            a process ID; the cluster stops when that process exits
END
	exit 2
}
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
dir=$(realpath -m "${CLUSTER:-$root/dist/cluster}")
fail() { echo "hack/cluster.sh: $*" >&2; exit 1; }
source "$root/hack/cluster/tools.sh"
source "$root/hack/cluster/config.sh"
source "$root/hack/cluster/images.sh"

kubectl() { command kubectl --kubeconfig "$dir/kubeconfig" --cache-dir "$dir/cache" "$@"; }
helm() { command helm --kubeconfig "$dir/kubeconfig" --namespace drover-system "$@"; }

# The supervisor holds the lock for as long as the cluster runs, so a stale PID file is never used.
running() { [[ -e $dir/lock ]] && ! flock -n -s "$dir/lock" true; }
on_node() {
	running || fail "no cluster runs in $dir; start one with \"make cluster\""
	nsenter --target "$(<"$dir/pid")" --all --wd=/ "$@"
}

await() { # what, command...
	local limit=$((SECONDS + 300))
	until "${@:2}" >"$dir/log/await.log" 2>&1; do
		running || fail "the cluster has stopped: $(tail -n 5 "$dir/log/node.log")"
		((SECONDS < limit)) || fail "timed out waiting for $1; see $dir/log: $(tail -n 5 "$dir/log/await.log")"
		sleep 1
	done
}

# Creates the cluster's cgroups, and lists them in $dir/cgroups.
create_cgroups() {
	local name=drover-cluster-$$ controllers path parent
	if [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then
		# With cgroup v2, a cgroup that holds processes cannot give controllers to a child.
		mkdir "/sys/fs/cgroup/$name"
		echo "/sys/fs/cgroup/$name" >"$dir/cgroups"
		return
	fi
	while IFS=: read -r _ controllers path; do
		controllers=${controllers#name=}
		parent=/sys/fs/cgroup/${controllers:-unified}${path%/}
		[[ -d $parent ]] || continue
		mkdir "$parent/$name"
		echo "$parent/$name" >>"$dir/cgroups"
		if [[ $controllers == cpuset ]]; then
			cat "$parent/cpuset.cpus" >"$parent/$name/cpuset.cpus"
			cat "$parent/cpuset.mems" >"$parent/$name/cpuset.mems"
		fi
	done </proc/self/cgroup
}

remove_cgroups() {
	local cgroup
	[[ -e $dir/cgroups ]] || return 0
	while read -r cgroup; do
		for _ in {1..50}; do # the kernel needs a moment to release exited processes
			[[ -d $cgroup ]] || break
			find "$cgroup" -depth -type d -delete 2>/dev/null || sleep 0.2
		done
		[[ ! -d $cgroup ]] || fail "cannot remove the cgroup $cgroup"
	done <"$dir/cgroups"
	rm "$dir/cgroups"
}

# Runs the node until its first process or OWNER exits. All of the node's processes and mounts end with that first process.
supervise() {
	trap remove_cgroups EXIT
	create_cgroups
	unshare --mount --pid --uts --ipc --fork --kill-child --mount-proc "$root/hack/cluster/node.sh" "$dir" 9>&- &
	local node=$!
	until pgrep -P $node >"$dir/pid"; do kill -0 $node; done
	if [[ -n ${OWNER:-} ]]; then
		while kill -0 "$OWNER" && kill -0 $node; do sleep 1; done 2>/dev/null
		pkill -KILL -P $node || true
	fi
	wait $node || true
}

down() {
	if running; then
		kill -KILL "$(<"$dir/pid")" || true
		flock -s -w 120 "$dir/lock" true || fail "the cluster in $dir has not stopped"
	fi
	remove_cgroups # left only if the supervisor was killed
}

alive() { on_node sh -c '[ -e "$0" ] && kill -0 "$(cat "$0")"' "/run/$1.pid" 2>/dev/null; }
gone() { ! alive "$1"; }

launch() { # component
	gone "$1" || return 0
	local command cgroup
	command=$(command_of "$1")
	(
		while read -r cgroup; do
			[[ ! -d $cgroup/init ]] || cgroup+=/init
			echo $BASHPID >"$cgroup/cgroup.procs"
		done <"$dir/cgroups"
		# Fewer garbage collections keep an idle cluster cheap.
		GOGC=200 on_node sh -c 'setsid "$@" & echo $! >"$0"' "/run/$1.pid" $command </dev/null >>"$dir/log/$1.log" 2>&1
	)
}

start() { # component
	launch "$1"
	case $1 in
	kube-apiserver) await "the API server" kubectl get --raw /readyz ;;
	containerd) await containerd on_node ctr version ;;
	kubelet) await "the kubelet" kubectl get --raw /api/v1/nodes/node/proxy/healthz ;;
	esac
}

stop() { # component, signal
	command_of "$1" >/dev/null
	gone "$1" || on_node sh -c 'kill -s "$1" "$(cat "$0")"' "/run/$1.pid" "$2"
	await "$1 to exit" gone "$1"
	on_node rm -f "/run/$1.pid"
}

install() { # release, Helm flags...
	local tag chart=$root/deploy/chart/drover
	tag=$(load "$1")
	if [[ $1 != current ]]; then
		mkdir -p "$dir/releases/$1"
		git -C "$root" archive "$1" deploy | tar -x -C "$dir/releases/$1"
		chart=$dir/releases/$1/deploy/chart/drover
	fi
	helm upgrade drover "$chart" --install --create-namespace --set-string "image.tag=$tag" "${@:2}" >/dev/null
	kubectl --namespace drover-system rollout status deployment --timeout=5m >/dev/null
}

up() { # Helm flags...
	((EUID == 0)) || fail "run this as root: the kubelet and containerd need it"
	! running || fail "a cluster already runs in $dir; stop it with \"make cluster-down\", or set CLUSTER to another directory"
	[[ ! -d $dir || -e $dir/lock || -z $(ls -A "$dir") ]] || fail "CLUSTER=$dir holds other files; name a new or empty directory"
	install_tools
	down
	rm -rf "$dir"
	mkdir -p "$dir"/{log,shared,volume}
	exec 9>"$dir/lock"
	flock 9
	CLUSTER=$dir setsid "$root/hack/cluster.sh" supervise </dev/null >"$dir/log/node.log" 2>&1 &
	exec 9>&-
	trap down EXIT
	await "the node's namespaces" test -e "$dir/port" -a -e "$dir/ready"
	write_config
	launch etcd
	launch kube-apiserver
	start containerd
	load_busybox
	start kube-apiserver
	launch kube-controller-manager
	launch kube-scheduler
	start kubelet
	volume_manifest | kubectl create -f - >/dev/null
	await "the node" kubectl wait node/node --for=condition=Ready
	await "the built-in controllers" kubectl get serviceaccount/default configmap/kube-root-ca.crt
	[[ ${DROVER:-} == none ]] || install "${DROVER:-current}" "$@"
	trap - EXIT
	echo "The cluster is ready. Stop it with: make cluster-down${CLUSTER:+ CLUSTER=$dir}" >&2
	echo "export KUBECONFIG=$dir/kubeconfig"
}

case ${1:-}/$# in
up/* | down/1 | supervise/1 | start/2 | load/2 | kubectl/* | helm/*) "$@" ;;
install/1) usage ;;
install/*) "$@" ;;
import/3) import_image "$2" "$3" '{}' ;;
stop/2) stop "$2" TERM ;;
kill/2) stop "$2" KILL ;;
restart/2) stop "$2" KILL && start "$2" ;;
exec/*) on_node "${@:2}" ;;
*) usage ;;
esac
exit
