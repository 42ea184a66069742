#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Usage, as root: write-backup.sh DROVER FILE
# Writes a backup fixture. Run it once for each new backup format or archive schema, and keep the older fixtures.
# Private namespaces keep this machine's name and addresses out of the file. The keys are removed.
set -euo pipefail
[[ ${ISOLATED:-} ]] || ISOLATED=1 exec unshare --mount --uts --net bash "$0" "$(realpath "$1")" "$(realpath "$2")"
binary=$1 file=$2
hostname fixture
ip link set lo up
mount -t tmpfs tmpfs /var/lib
cd /var/lib
echo 00000000000000000000000000000000 >zero
for id in /etc/machine-id /proc/sys/kernel/random/boot_id; do [[ ! -e $id ]] || mount --bind zero $id; done
drover() { "$binary" --data-dir /var/lib/drover "$@"; }
pod() { echo "{spec: {restartPolicy: Never, containers: [{name: c, image: busybox, command: [sh, -c, '$1']}]}}"; }

drover up --detach --resolv-conf /dev/null --archive-retention 876000h
trap 'drover down' EXIT
drover apply -f - <<YAML
apiVersion: v1
kind: ConfigMap
metadata: {name: settings}
data: {greeting: grüß dich}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  schedule: 0 2 * * *
  suspend: true
  jobTemplate: {spec: {backoffLimit: 0, template: $(pod 'echo disk is full; exit 3')}}
---
apiVersion: flow.volcano.sh/v1alpha1
kind: JobTemplate
metadata: {name: step}
spec: {tasks: [{name: t, replicas: 1, template: $(pod 'echo step output')}]}
---
apiVersion: flow.volcano.sh/v1alpha1
kind: JobFlow
metadata: {name: flow}
spec: {jobRetainPolicy: delete, flows: [{name: step}]}
YAML
drover kubectl create job failed --from cronjob/nightly
drover run kept --dir '' --wait -- echo kept output
drover wait jobflow/flow
drover wait job/failed || true
drover delete job/failed jobflow/flow
sleep 5 # the logs move into the archive

# This run is only in etcd's history, because the archive is locked.
exec 3> >(sqlite3 -cmd '.timeout 5000' drover/archive/runs.db)
echo 'BEGIN IMMEDIATE;' >&3
sleep 1
drover run unarchived --dir '' --rm -- echo unarchived output
sleep 2
drover backup whole.tar.gz
exec 3>&-

python3 - "$file" <<'PYTHON'
import hashlib, io, re, sys, tarfile

with tarfile.open("whole.tar.gz") as source, tarfile.open(sys.argv[1], "w:gz", format=tarfile.USTAR_FORMAT) as out:
    for entry in source:
        data = source.extractfile(entry).read()
        if entry.name == "etcd.snapshot":  # holds the webhook's key, and ends with its own SHA-256
            data = re.sub(rb"-----BEGIN[A-Z ]* PRIVATE KEY-----[^-]*-----END[A-Z ]*-----", lambda key: b"x" * len(key[0]), data[:-32])
            data += hashlib.sha256(data).digest()
        if not entry.name.startswith("pki/"):
            out.addfile(entry, io.BytesIO(data))
PYTHON
