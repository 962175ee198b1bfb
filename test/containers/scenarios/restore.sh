# Two regions are installed behind a TCP-only load balancer and node ports. One is restarted, and then grows to a cluster.
. "$ROOT/test/containers/kubernetes.sh"
build_image bin/geomq "$GEOMQ_IMAGE"
start_control_plane
start_worker
create_credentials us-east eu-west
list_gateways
kubectl create secret generic users --from-file users.yaml
create_backup_claim
kubectl create secret tls tls --cert certs/tls.crt --key certs/tls.key
kubectl create secret generic ca --from-file root.pem=certs/ca.crt
kubectl create serviceaccount brokers
cat >common.yaml <<END
image: {repository: localhost/geomq, tag: test}
regions: [us-east, eu-west]
certificate: {secret: tls, caSecret: ca, caKey: root.pem}
gossip: {secret: gossip}
users: {secret: users}
userID: 1000660000
serviceAccountName: brokers
resources: {requests: {memory: 1Gi}, limits: {memory: 1Gi}}
END
cat common.yaml - >eu-west.yaml <<END
run: {eu-west: {brokers: 1, addresses: [{host: $machine, ports: {nats: 30422, gossip: 30946, admin: 30830}}]}}
loadBalancer: {enabled: true, type: NodePort}
join: ["us-east-1.lb.test:7946"]
gateways: {replicas: 0}
END
# write_values BROKERS ADDRESSES
write_values() {
  cat common.yaml - >values.yaml <<END
run: {us-east: {brokers: $1, addresses: [$2]}}
loadBalancer: {enabled: true, udp: false}
join: ["$machine:30946"]
gateways: {certificateSecret: gateway, join: ["https://$machine:30830"]}
backup: {enabled: true, address: /backups, claim: backups, secret: login}
END
}
export GEOMQ_ADMIN=https://$machine:30830
clients=tls://us-east-clients.geomq.svc:4222

step "install"
write_values 1 us-east-1.lb.test
helm install europe "$CHART" -f eu-west.yaml
run_manual 'helm install'
await regions_up 2
await no_warnings run_notes
await prints ORDERS@us-east geomq pub orders.created first --nats $clients
probe $clients put saved
start_traffic $clients 10s

step "refuse an invalid configuration"
before=$(broker_uids; kubectl get configmap us-east -o yaml)
refused us-east-check upgrade --set-json 'logs=[{"name": "ORDERS", "topics": ["orders.>"], "retention": {"maxAge": "1d"}}]'
grep maxAge us-east-check-*.log
[ "$(broker_uids; kubectl get configmap us-east -o yaml)" = "$before" ]

step "restart the only broker"
kubectl delete pod us-east-1
grep 'us-east-1 preStop 0' worker.log
publishes_in eu-west
await regions_up 2
await publishes_in us-east

step "grow to three brokers"
geomq region drain us-east --yes
run_manual 'kubectl create job'
run_manual stopped=all
write_values 3 'us-east-1.lb.test, us-east-2.lb.test, {host: us-east-3.lb.test, ports: {nats: 14222, gossip: 17946, admin: 18300}}'
run_manual 'us-east.restore='
await regions_up 2
await publishes_in us-east
check_traffic
probe $clients get saved
await geomq verify
await prints 'possible loss' geomq log accept-loss --dry-run
accept_loss() { geomq log accept-loss --yes && no_warnings run_notes; }
await accept_loss
