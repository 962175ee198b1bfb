# Functions for the scenarios of the Helm chart.
. "$ROOT/test/containers/lib.sh"
CHART=$ROOT/deploy/helm/geomq
machine=10.77.255.1 # the address of the API server, of DNS and of node ports

# start_control_plane also creates the namespace geomq, under the Pod Security level "restricted".
start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,1,system:masters" >tokens
  openssl genrsa -out accounts.key 2048 2>/dev/null
  ip address add $machine/32 dev lo
  etcd --data-dir /run/etcd >etcd.out 2>&1 &
  kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir api --bind-address $machine --advertise-address $machine \
    --token-auth-file tokens --authorization-mode RBAC --service-cluster-ip-range 10.77.1.0/24 --service-account-issuer test \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key >api.out 2>&1 &
  install -m 600 /dev/stdin kubeconfig <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://$machine:6443", certificate-authority: $PWD/api/apiserver.crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: geomq}}]
END
  await kubectl get --raw /readyz
  kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file api/apiserver.crt \
    --controllers statefulset,deployment,replicaset,job,cronjob,endpointslice,disruption \
    --controllers serviceaccount,root-ca-cert-publisher,garbagecollector,pvc-protection >controllers.out 2>&1 &
  kubectl create namespace geomq
  kubectl label namespace geomq pod-security.kubernetes.io/{enforce,warn}=restricted
  await kubectl get serviceaccount default
}

start_worker() {
  kubectl create -f - <<<'{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "local"}}'
  podman network create --disable-dns --subnet 10.77.0.0/24 pods
  # Without a fixed MAC address, a bridge takes one from its ports. Each change would cut off all pods for seconds.
  local bridge
  bridge=$(podman network inspect pods --format '{{.NetworkInterface}}')
  ip link add "$bridge" address 02:00:00:00:00:01 up type bridge
  ip address add 10.77.0.1/24 dev "$bridge"
  ip route add 10.77.1.0/24 dev lo src $machine # Services
  ip route add 10.77.2.0/24 dev lo src $machine # load balancers
  echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables # of this network namespace
  echo "nameserver $machine" >resolv.conf
  python3 -u "$ROOT/test/containers/worker.py" >worker.log 2>&1 &
}

# create_credentials REGION... writes certificates, a gossip key and a users file, which lists neither the nodes nor
# the gateways. The scenario logs in by certificate, and the Secret login has an administrator's password.
create_credentials() {
  local region password hosts="localhost,*.lb.test,$machine"
  for region; do hosts+=",*.$region.geomq.svc,$region-clients.geomq.svc"; done
  geomq cert tls --host "$hosts" --dir certs
  geomq cert gateway --host "$hosts" --dir certs
  geomq cert operator --dir certs
  openssl rand -base64 32 >gossip.key
  password=$(openssl rand -hex 16)
  geomq user add app --certificate CN=operator --admin admin --file users.yaml
  geomq user add archiver --admin admin --password-stdin --file users.yaml <<<"$password"
  kubectl create secret generic login --from-literal GEOMQ_USER=archiver --from-literal "GEOMQ_PASSWORD=$password"
  kubectl create secret generic gossip --from-file gossip.key
  kubectl create secret tls gateway --cert certs/gateway.crt --key certs/gateway.key
  export GEOMQ_CERT=$PWD/certs/operator.crt GEOMQ_KEY=$PWD/certs/operator.key GEOMQ_CA=$PWD/certs/ca.crt
} >/dev/null

# list_gateways adds the gateways to the users file, as docs/kubernetes.md does.
list_gateways() { run_manual forwards-logins; }

create_backup_claim() {
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
END
}

# run_manual TEXT runs the code block of docs/kubernetes.md that contains the text.
run_manual() {
  manual_block kubernetes.md "$1" >manual.sh
  CHART=$CHART bash -eu manual.sh
}

# run_notes runs the command in the release's notes. Without a kubelet, podman exec replaces kubectl exec.
run_notes() {
  local command
  read -ra command < <(helm get notes geomq | sed -n 's/^ *kubectl -n geomq exec \([^ ]*\) --/\1/p')
  podman exec "${command[@]}"
}

upgrade() { helm upgrade --install geomq "$CHART" -f values.yaml "$@"; }

# regions_up COUNT succeeds if that many regions are up.
regions_up() { [ "$(geomq region ls | awk '$2 == "up" { print $1 }' | uniq | wc -l)" = "$1" ]; }

broker_uids() { kubectl get pods -l app.kubernetes.io/name=geomq -o 'jsonpath={.items[*].metadata.uid}'; }
