# SPDX-License-Identifier: Apache-2.0
# The programs of hack/cluster.sh. They share a cache directory with those of test/long/cluster.

tools=${XDG_CACHE_HOME:-$HOME/.cache}/drover/tools
conda_packages=(kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 kubernetes-helm=4.2.0)
for package in "${conda_packages[@]}"; do
	PATH=$tools/${package/=/-}/bin:$PATH
done
export PATH=$tools/containerd/usr/bin:$PATH:/usr/sbin

install_tools() (
	"$root/hack/need.sh" runc busybox-static iproute2 socat openssl procps ca-certificates
	mkdir -p "$tools"
	exec 9>"$tools/.lock" # several clusters may start at once
	flock 9
	for package in "${conda_packages[@]}"; do
		[[ ! -d $tools/${package/=/-}/bin ]] || continue
		command -v micromamba >/dev/null || fail "install micromamba, which is needed to get $package"
		echo "installing $package" >&2
		micromamba create -q -y -p "$tools/${package/=/-}" --override-channels -c conda-forge "$package" >&2
	done
	[[ ! -d $tools/containerd ]] || return 0
	# Installing these packages would start containerd on the host, so they are only unpacked.
	echo "unpacking containerd" >&2
	work=$(mktemp -d "$tools/.containerd.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	download() { apt-get -qq -o APT::Sandbox::User=root download containerd containernetworking-plugins; }
	download || { apt-get -qq update && download; }
	for package in *.deb; do dpkg-deb -x "$package" files; done
	mv files "$tools/containerd"
)
