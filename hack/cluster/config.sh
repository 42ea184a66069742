# SPDX-License-Identifier: Apache-2.0
# The credentials, configuration files and command lines of the components that hack/cluster.sh runs.

write_config() {
	mkdir -p "$dir"/config/{cni,kubelet.d}
	write_credentials
	write_containerd_config
	write_kubelet_config
	local audit=
	if [[ -n ${AUDIT:-} ]]; then
		audit="--audit-policy-file=$dir/config/audit.yaml --audit-log-path=$dir/log/audit.log --audit-log-maxsize=2000"
		if [[ $AUDIT == 1 ]]; then audit_policy; else cat "$AUDIT"; fi >"$dir/config/audit.yaml"
	fi
	echo "$audit ${KUBE_APISERVER_FLAGS:-}" >"$dir/config/kube-apiserver.flags"
	echo "${KUBE_CONTROLLER_MANAGER_FLAGS:-}" >"$dir/config/kube-controller-manager.flags"
	echo "${KUBE_SCHEDULER_FLAGS:-}" >"$dir/config/kube-scheduler.flags"
	echo "${KUBELET_FLAGS:-}" >"$dir/config/kubelet.flags"
}

# Prints the command line of a component, followed by the contents of config/COMPONENT.flags.
command_of() {
	local config=$dir/config
	local controller="--kubeconfig=$config/$1.kubeconfig --secure-port=0 --leader-elect=false"
	case $1 in
	etcd) echo etcd --data-dir=/var/lib/etcd --heartbeat-interval=500 --election-timeout=2500 --logger=zap --log-level=error ;;
	containerd) echo containerd --config="$config/containerd.toml" --log-level=warn ;;
	kube-apiserver)
		# Aggregator routing resolves the Services of webhooks to pods, which would otherwise need kube-proxy.
		echo kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.96.0.1 --secure-port=443 \
			--service-cluster-ip-range=10.96.0.0/16 --enable-aggregator-routing --kubelet-preferred-address-types=InternalIP \
			--tls-cert-file="$config/tls.crt" --tls-private-key-file="$config/tls.key" --token-auth-file="$config/tokens" \
			--authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction,OwnerReferencesPermissionEnforcement \
			--service-account-issuer=https://kubernetes.default.svc --service-account-key-file="$config/sa.key" \
			--service-account-signing-key-file="$config/sa.key" --allow-privileged --shutdown-watch-termination-grace-period=2s
		;;
	kube-controller-manager)
		echo kube-controller-manager "$controller" --use-service-account-credentials --root-ca-file="$config/tls.crt" \
			--service-account-private-key-file="$config/sa.key" --flex-volume-plugin-dir=/var/lib/flexvolume
		;;
	kube-scheduler) echo kube-scheduler "$controller" ;;
	kubelet)
		echo kubelet --kubeconfig="$config/kubelet.kubeconfig" --config="$config/kubelet.yaml" --config-dir="$config/kubelet.d" \
			--node-ip=10.96.0.1 --housekeeping-interval=30s
		;;
	*) fail "unknown component $1; use etcd, kube-apiserver, kube-controller-manager, kube-scheduler, containerd or kubelet" ;;
	esac
	[[ ! -e $config/$1.flags ]] || cat "$config/$1.flags"
}

write_credentials() (
	umask 077
	cd "$dir/config"
	openssl ecparam -name prime256v1 -genkey -noout -out sa.key
	openssl ecparam -name prime256v1 -genkey -noout -out tls.key
	openssl req -x509 -key tls.key -out tls.crt -days 365 -subj /CN=kubernetes \
		-addext subjectAltName=IP:127.0.0.1,IP:10.96.0.1,DNS:kubernetes.default.svc
	write_kubeconfig ../kubeconfig "127.0.0.1:$(<../port)" admin system:masters
	write_kubeconfig node.kubeconfig 10.96.0.1 admin system:masters
	write_kubeconfig kube-controller-manager.kubeconfig 10.96.0.1 system:kube-controller-manager control-plane
	write_kubeconfig kube-scheduler.kubeconfig 10.96.0.1 system:kube-scheduler control-plane
	write_kubeconfig kubelet.kubeconfig 10.96.0.1 system:node:node system:nodes
)

write_kubeconfig() { # file, address, user, group
	local token
	token=$(openssl rand -hex 16)
	echo "$token,$3,$3,$4" >>tokens
	cat >"$1" <<END
apiVersion: v1
kind: Config
clusters: [{name: cluster, cluster: {server: "https://$2", certificate-authority-data: $(base64 -w 0 tls.crt)}}]
users: [{name: user, user: {token: "$token"}}]
contexts: [{name: cluster, context: {cluster: cluster, user: user}}]
current-context: cluster
END
}

write_containerd_config() {
	cat >"$dir/config/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:local"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {bin_dir = "$tools/containerd/usr/lib/cni", conf_dir = "$dir/config/cni"}
END
	cat >"$dir/config/cni/bridge.conflist" <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "pods", "isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/16"}}
]}
END
}

write_kubelet_config() {
	local header=$'apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration'
	# Only the node can reach the kubelet's port. Images cannot be pulled again, so they are never collected.
	cat >"$dir/config/kubelet.yaml" <<END
$header
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
evictionHard: {memory.available: 100Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
maxPods: 500
oomScoreAdj: 0
resolvConf: ""
volumePluginDir: /var/lib/flexvolume
END
	printf '%s\n%s\n' "$header" "${KUBELET_CONFIG:-}" >"$dir/config/kubelet.d/overrides.conf"
}

audit_policy() {
	cat <<END
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules: [{level: Metadata, verbs: [create, update, patch, delete, deletecollection]}]
END
}

# The cluster has no provisioner. This volume serves the claim of drover-server.
volume_manifest() {
	cat <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: local}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 100Gi}
  local: {path: "$dir/volume"}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
}
