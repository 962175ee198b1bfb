# A region of four brokers shrinks to three, and then tolerates the loss of one.
. "$ROOT/test/containers/kubernetes.sh"
build_image bin/geomq "$GEOMQ_IMAGE"
start_control_plane
start_worker
create_credentials us-east
kubectl create secret generic tls --from-file certs/tls.crt,certs/tls.key,certs/ca.crt
cat >values.yaml <<END
image: {repository: localhost/geomq, tag: test}
regions: [us-east]
run: {us-east: {brokers: 4}}
certificate: {secret: tls}
gossip: {secret: gossip}
gateways: {certificateSecret: gateway}
END
export GEOMQ_ADMIN=https://us-east-1.us-east.geomq.svc:8300
clients=tls://us-east-clients.geomq.svc:4222

step "install"
upgrade --wait
await geomq pub orders.created first --nats $clients
start_traffic $clients 10s

step "remove us-east-4"
run_manual 'broker evacuate'
upgrade --set run.us-east.brokers=3 --wait --timeout 10m
kubectl delete pvc data-us-east-4
check_traffic

step "lose us-east-3"
touch us-east-3.lost
await grep 'us-east-3 exited 137' worker.log
await probe $clients create NEW # creating a stream needs a majority of the cluster's members
