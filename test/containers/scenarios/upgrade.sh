# Three regions with a users file and RocketMQ are upgraded from the previous chart and binary, and then to another image.
# Then one loses its pods.
. "$ROOT/test/containers/kubernetes.sh"
build_image bin/geomq "$GEOMQ_IMAGE"
build_image bin/geomq localhost/geomq:next
build_image "$OLD_BINARY" localhost/geomq:old
git -C "$ROOT" archive "$OLD_COMMIT" deploy | tar -x
start_control_plane
start_worker
create_credentials us-east eu-west ap-south
create_backup_claim
kubectl create secret generic tls --from-file certs/tls.crt,certs/tls.key,certs/ca.crt
kubectl create secret generic rocketmq --from-literal "app=$(openssl rand -hex 16)"
cat >values.yaml <<END
image: {repository: localhost/geomq, tag: old}
regions: [us-east, eu-west, ap-south]
run:
  us-east: {brokers: 3, addresses: [us-east-1.lb.test, us-east-2.lb.test, us-east-3.lb.test]}
  eu-west: {brokers: 1, addresses: [eu-west-1.lb.test]}
  ap-south: {brokers: 1, addresses: [ap-south-1.lb.test]}
loadBalancer: {enabled: true}
certificate: {secret: tls}
gossip: {secret: gossip}
logs: [{name: ORDERS, topics: [orders.>]}, {name: RMQ, topics: [rmq.>]}]
rocketmq: {enabled: true, secret: rocketmq, accessKeys: [{key: app, user: app}]}
backup: {enabled: true, address: /backups, claim: backups, secret: login}
END
export GEOMQ_ADMIN=https://eu-west-1.lb.test:8300
clients=us-east-clients.geomq.svc

step "install the previous release"
helm install geomq deploy/helm/geomq -f values.yaml --set-file users.file=users.yaml --wait
await regions_up 3
await geomq pub orders.created first --nats tls://$clients:4222 # a Service gets its endpoints after the pods are ready
start_traffic tls://$clients:4222 10s

step "upgrade"
# These are the changelog's steps. The old gateways, which have the nodes' certificate, serve until the new ones are listed.
# --wait would time out: Helm skips only a Deployment that is paused in the chart's own manifest.
for region in us-east eu-west ap-south; do kubectl rollout pause deployment $region-gateway; done
geomq user add nodes --certificate CN=tls --admin view --rights all --file users.yaml
helm upgrade geomq "$CHART" --reuse-values --set image.tag=test,gateways.certificateSecret=gateway --set-file users.file=users.yaml --timeout 15m
regions_up 3
list_gateways
helm upgrade geomq "$CHART" --reuse-values --set-file users.file=users.yaml --timeout 15m
admits_gateways() { GEOMQ_CERT=$PWD/certs/gateway.crt GEOMQ_KEY=$PWD/certs/gateway.key geomq region ls --admin "https://$1.lb.test:8300"; }
for node in us-east-{1,2,3} eu-west-1 ap-south-1; do await admits_gateways "$node"; done
for region in us-east eu-west ap-south; do
  kubectl rollout resume deployment $region-gateway # fails if the upgrade has ended the pause
  kubectl rollout status deployment $region-gateway --timeout 5m
done
await regions_up 3
await publishes_in us-east
check_traffic
only_rejections() { run_notes >status.log && ! grep '^!' status.log | grep -v 'recently rejected'; } # of admits_gateways
await only_rejections

step "upgrade one pod at a time"
earlier=$(wc -l <worker.log)
start_traffic tls://$clients:4222 10s
helm upgrade geomq "$CHART" --reuse-values --set image.tag=next --wait --timeout 15m
await regions_up 3
await publishes_in us-east
check_traffic
# Each broker must have been ready again before the next one stopped.
awk -v earlier="$earlier" 'NR <= earlier || $2 !~ /^(us-east|eu-west|ap-south)-[0-9]$/ { next }
  $3 == "stopping" { if (away) overlap = 1; away = $2; restarts++ }
  $3 == "ready" && $2 == away { away = "" }
  END { exit overlap || restarts != 5 }' worker.log
for _ in {1..10}; do # each connection goes to a random endpoint
  prints 'Verification: OK' openssl s_client -connect $clients:9876 -CAfile "$GEOMQ_CA"
done

step "back up"
run_manual 'kubectl create job'

step "lose the brokers of us-east"
start_traffic tls://$clients:4222 10s
touch us-east-{1,2,3}.lost
await publishes_in 'eu-west|ap-south'
kubectl rollout restart deployment us-east-gateway # new gateways must find the other regions
kubectl rollout status deployment us-east-gateway --timeout 3m
rm ./*.lost
await publishes_in us-east
check_traffic
await geomq verify
