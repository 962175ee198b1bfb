# helm upgrade refuses unsafe changes of size, and accepts the steps of the manual. No pod runs, so hooks are off.
. "$ROOT/test/containers/kubernetes.sh"
start_control_plane
echo '{regions: [us-east], certificate: {secret: tls}, gossip: {secret: gossip}, gateways: {certificateSecret: gateway}, backup: {address: "s3://backups"}}' >values.yaml
resize() { upgrade --no-hooks --set "run.us-east.brokers=$1" "${@:2}" >/dev/null; }

step "a single broker"
resize 1
await kubectl get pvc data-us-east-1
refused growing-to-a-cluster resize 3
refused restoring-a-region resize 1 --set 'run.us-east.restore={--rejoin}'
resize 1 --set run.us-east.stopped=all
refused growing-to-a-cluster resize 3
kubectl delete pvc data-us-east-1
resize 3 --set 'run.us-east.restore={--rejoin}'
refused 'has not succeeded' resize 3
kubectl delete job us-east-restore
resize 3

step "a cluster"
refused growing-to-a-cluster resize 1
refused 'at least three' resize 3 --set run.us-east.stopped=last
resize 5
refused removing-a-broker resize 4
resize 5 --set run.us-east.stopped=last
refused removing-a-broker resize 3
resize 4

step "a partition that no job would remove"
partition() { kubectl patch statefulset us-east -p '{"spec": {"updateStrategy": {"rollingUpdate": {"partition": '"$1"'}}}}'; }
partition 4
refused if-an-upgrade-fails resize 4 --set upgradeJobs=false
partition 0

step "without upgrade jobs"
upgrade --set run.us-east.brokers=4,upgradeJobs=false --timeout 1m >/dev/null

step "larger volumes"
resize 4 --set storage.size=102400Mi
refused larger-volumes resize 4 --set storage.size=200Gi
await kubectl get pod us-east-4
before=$(broker_uids)
kubectl delete statefulset us-east --cascade=orphan
refused removing-a-broker resize 3 --set storage.size=200Gi
resize 4 --set storage.size=200Gi
kubectl wait statefulset us-east --for 'jsonpath={.status.replicas}=4'
[ "$(broker_uids)" = "$before" ]
