# SPDX-License-Identifier: Apache-2.0
# The images of hack/cluster.sh. The node has no route to a registry, so all are built from local files.

import_image() ( # name:tag, root directory, configuration in JSON
	name=$1
	[[ $name == */* ]] || name=docker.io/library/$name
	work=$(mktemp -d "$dir/image.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	tar -C "$2" --owner=0 --group=0 -cf "$work/layer.tar" .
	cd "$work"
	digest=$(openssl dgst -sha256 -r layer.tar)
	printf '{"architecture": "%s", "os": "linux", "config": %s, "rootfs": {"type": "layers", "diff_ids": ["sha256:%s"]}}' \
		"$(go env GOHOSTARCH)" "$3" "${digest%% *}" >config.json
	printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$name" >manifest.json
	tar -cf image.tar manifest.json config.json layer.tar
	on_node ctr --namespace k8s.io images import "$work/image.tar" >/dev/null
)

# Pods use busybox:local. Plain "busybox" also works, but only with imagePullPolicy IfNotPresent.
load_busybox() {
	local files=$dir/busybox applet
	mkdir -p "$files"/{bin,tmp}
	chmod 1777 "$files/tmp"
	cp /bin/busybox "$files/bin"
	for applet in $(/bin/busybox --list); do
		[[ $applet == busybox ]] || ln -s busybox "$files/bin/$applet"
	done
	import_image busybox:local "$files" '{"Cmd": ["sh"], "Env": ["PATH=/bin"]}'
	on_node ctr --namespace k8s.io images tag docker.io/library/busybox:{local,latest} >/dev/null
	import_image pause:local "$files" '{"Entrypoint": ["/bin/sleep", "2147483647"]}'
	rm -r "$files"
}

# Loads the image of a release, and prints its tag. It matches the image of hack/image, except that it holds the ordinary binaries and
# their C library, which saves linking them again.
load() ( # release
	shopt -s inherit_errexit
	set -e
	bin=$root/bin
	if [[ $1 != current ]]; then
		"$root/hack/build-release.sh" "$1" >&2
		bin+=/release-$1
	fi
	[[ -x $bin/drover-controller ]] || fail "$bin/drover-controller is missing; run \"make build\""
	binaries=("$bin/drover-controller")
	[[ ! -x $bin/drover-server ]] || binaries+=("$bin/drover-server")
	# A new tag for new binaries makes an upgrade replace the pods.
	tag=$1-$(cat "${binaries[@]}" | cksum | cut -d ' ' -f 1)
	if [[ -z $(on_node ctr --namespace k8s.io images list --quiet "name==docker.io/library/drover-controller:$tag") ]]; then
		files=$(mktemp -d "$dir/files.XXXXXX")
		trap 'rm -rf "$files"' EXIT
		cp "${binaries[@]}" "$files"
		libraries=$(ldd "${binaries[@]}" 2>/dev/null | grep -oP '\s\K/\S+' | sort -u || true)
		cp --dereference --parents /etc/ssl/certs/ca-certificates.crt $libraries "$files"
		chmod -R a+rX "$files"
		import_image "drover-controller:$tag" "$files" \
			'{"Entrypoint": ["/drover-controller"], "User": "65532:65532", "Env": ["GODEBUG=netdns=go"]}'
	fi
	echo "$tag"
)
