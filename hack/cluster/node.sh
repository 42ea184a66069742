#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# The first process of the node that hack/cluster.sh starts. It isolates the node from the host, and then reaps orphans.
set -euo pipefail
dir=${1:?run hack/cluster.sh instead}
(($$ == 1)) || { echo "run hack/cluster.sh instead" >&2; exit 2; }

if (($# == 1)); then
	mount --no-mtab -t tmpfs -o mode=755 tmpfs /run
	# This half of the relay to the API server stays in the host's network namespace.
	socat TCP-LISTEN:0,bind=127.0.0.1,fork,nodelay,backlog=128 UNIX-CONNECT:/run/api.sock 2>/dev/null &
	until port=$(ss -Hltnp | sed -n "s/.*127.0.0.1:\([0-9]*\) .*\"socat\",pid=$!,.*/\1/p") && [[ -n $port ]]; do kill -0 $!; done
	echo "$port" >"$dir/port"
	while read -r cgroup; do echo $$ >"$cgroup/cgroup.procs"; done <"$dir/cgroups"
	exec unshare --net --cgroup "$0" "$dir" isolated
fi

# Mounted again, each cgroup hierarchy has the node's cgroup as its root.
hierarchies=$(awk '$3 ~ /^cgroup2?$/ && $2 ~ "^/sys/fs/cgroup" { print $2, $3, $4 }' /proc/mounts)
links=$(find /sys/fs/cgroup -maxdepth 1 -type l -printf '%l %p\n')
umount --lazy /sys
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
while read -r path type options; do
	mkdir -p "$path"
	mount -t "$type" -o "$(sed 's/,release_agent=[^,]*//' <<<"$options")" "$type" "$path"
done <<<"$hierarchies"
[[ -z $links ]] || xargs -L 1 ln -s <<<"$links"
if [[ -e /sys/fs/cgroup/cgroup.controllers ]]; then
	mkdir /sys/fs/cgroup/init
	echo $$ >/sys/fs/cgroup/init/cgroup.procs
	sed 's/[^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi

# The kubelet sets these sysctls for the whole machine, unless it finds the values that it wants.
mount --bind /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,ro /proc/sys
mkdir /run/sysctl
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
	kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
	name=${setting%=*}
	echo "${setting#*=}" >"/run/sysctl/${name##*/}"
	mount --bind "/run/sysctl/${name##*/}" "/proc/sys/$name"
done

# State is in memory, where it needs no fsync and disappears with the node.
mount -t tmpfs -o mode=755 tmpfs /var/lib
mount --bind "$dir/log" /var/log
mount --make-rshared /
hostname node

# The node has the first address of the Service range, so pods reach the API server without kube-proxy.
ip link set lo up
ip link add node type veth peer name node-peer
ip address add 10.96.0.1/32 dev node
ip link set node up
ip link set node-peer up
socat UNIX-LISTEN:/run/api.sock,fork,backlog=128 TCP:10.96.0.1:443,nodelay 2>/dev/null &

touch "$dir/ready"
wait
