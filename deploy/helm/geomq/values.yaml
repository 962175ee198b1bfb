# One release runs the brokers of one region, each region usually in a cluster of its own:
#
#   helm install geomq . -f common.yaml -f us-east.yaml
#
# Put `regions`, `witnesses`, `logs` and the gossip key in common.yaml: they must be the same everywhere.
# docs/kubernetes.md has the procedures for upgrades, restores and changes of size.

# deploy/release builds the image. Push it to your registry, and name it here.
image:
  repository: geomq
  tag: ""                   # the chart's appVersion if empty
  pullSecrets: []           # names of Secrets

# All regions of the deployment, and all witness locations. Quote a name such as "no" or "on", also
# under `run`: YAML would read it as a boolean.
regions: []                 # [us-east, eu-west, ap-south]
witnesses: []

# The regions and witnesses that this release runs. Pods and nodes are called us-east-1, us-east-2, …
run: {}
#  us-east:
#    # 1, or at least 3, of which a majority must be up. A witness has 1.
#    brokers: 3
#    # The DNS name or IP address at which other regions reach each broker, in order. Omit it if all
#    # regions are in this cluster. A name may appear in DNS up to five minutes after the pod starts.
#    # After that, the node exits and is restarted.
#    addresses:
#      - us-east-1.example.com
#      - {host: us-east-2.example.com, annotations: {example.com/subnet: b}}  # for this broker's Service
#      - {host: 198.51.100.7, ports: {nats: 30422, gossip: 30946, admin: 30830, rocketmq: 30876}}
#    stopped: none           # last stops the broker with the highest number, and all stops the region
#    restore: []             # flags for a job that runs geomq restore instead of the brokers: [--rejoin]

# Creates a Service of type LoadBalancer for each address. A name is passed to external-dns, and an IP address to
# the load balancer. If disabled, route the addresses yourself to the pods' ports 4222, 7946 (TCP and
# UDP) and 8300, and 9876 with rocketmq.enabled.
loadBalancer:
  enabled: false
  type: LoadBalancer        # or NodePort, which uses the `ports` of each address as node ports
  class: ""
  externalTrafficPolicy: ""
  annotations: {}
  sourceRanges: []          # the networks that may connect, including this cluster's: [198.51.100.0/24]
  udp: true                 # false for load balancers that have only TCP
  # Puts the UDP port into a second Service, for load balancers that cannot mix protocols. Both Services
  # request the same IP address, so `addresses` must be IP addresses.
  separateUDP: false

# Restricts incoming connections to this release's pods and to these lists of NetworkPolicy peers.
networkPolicy:
  enabled: false
  clients: []               # NATS, gateway and RocketMQ ports: [{namespaceSelector: {matchLabels: {team: shop}}}]
  nodes: []                 # NATS, gossip and admin ports, for all nodes and gateway pods that connect through `addresses`: [{ipBlock: {cidr: 198.51.100.0/24}}]
  admin: []                 # the admin port, for operators, standalone gateways and Prometheus

# Gossip seeds in other regions. One reachable seed is enough.
join: []                    # [eu-west-1.example.com:7946]

# The nodes' certificate, for localhost, *.us-east.NAMESPACE.svc, us-east-clients.NAMESPACE.svc and the addresses
# above:
#
#   geomq cert us-east --host 'localhost,*.us-east.geomq.svc,us-east-clients.geomq.svc,us-east-1.example.com'
certificate:
  secret: ""                # a Secret with tls.crt, tls.key and ca.crt, as cert-manager creates it; or their contents:
  crt: ""                   # --set-file certificate.crt=us-east.crt
  key: ""                   # --set-file certificate.key=us-east.key
  ca: ""                    # --set-file certificate.ca=ca.crt
  caSecret: ""              # a separate Secret with the CA
  caKey: ca.crt             # the CA's key in caSecret

# The key that encrypts gossip: head -c 32 /dev/urandom | base64 > gossip.key
gossip:
  secret: ""                # a Secret with gossip.key; or its content:
  key: ""                   # --set-file gossip.key=gossip.key

# The users file, the same in all releases; see geomq user add. Without one, a release with TLS lists CN=operator, CN=gateway,
# CN=backup and CN=prometheus, and admits other certificates as applications. Your own file must list those that you use.
users:
  secret: ""                # a Secret with users.yaml; or its content:
  file: ""                  # --set-file users.file=users.yaml

# The logs. The names of regions, logs and topics are part of the stored data.
logs:
  - name: ORDERS
    topics: [orders.>]
    retention: {max_age: 7d}
    # confirm: {regions: 1} # RPO 0: acknowledge a message only after another region has stored it. With two regions,
    #                       # the log refuses publishes while one is down, unless you add fallback: async.

# Any other node options; see geomq config reference.
config: {}                  # {status: {tolerance: 10s}}

# Applications connect to us-east-clients.NAMESPACE.svc:4222. The gateway fails them over to another region
# while theirs is down.
gateway: true
gateways:
  replicas: 2               # pods per region. 0 uses the gateways inside the brokers' pods, which fail with those pods
  certificateSecret: ""     # with TLS, a Secret with tls.crt and tls.key: geomq cert gateway --host us-east-clients.geomq.svc
  resources:                # the default limits are those of the brokers
    requests: {cpu: 100m, memory: 128Mi}
  join: []                  # admin URLs in other regions; by default, port 8300 of the hosts in `join`. Set it if those use other ports

# RocketMQ applications use us-east-clients.NAMESPACE.svc:9876 as a name server, and then connect to port 9876 of
# each broker's address, also in other regions. Add this log to `logs`, and for bodies of up to 4 MiB set
# config.broker.max_payload to 5MiB in all releases:
#
#   {name: RMQ, topics: [rmq.>], queues: 8, key: {token: 4}, later: 1d, retention: {max_age: 7d}}
rocketmq:
  enabled: false
  accessKeys: []            # [{key: orders-app}]; with a users file, [{key: orders-app, user: orders}]
  secret: ""                # a Secret that maps each access key to its secret key
  networks: {}              # the home region of client networks: {us-east: [10.1.0.0/16]}

storage:
  size: 100Gi               # per broker
  class: ""                 # the cluster's default if empty

# The memory limit, or else the request, is the node's budget: near it, the node slows producers and deliveries.
# config.memory.limit replaces the request as the budget.
resources:
  requests: {cpu: "1", memory: 2Gi}
  # limits: {memory: 2Gi}

# required: no two brokers of a region on one machine. preferred: allow it if necessary, for tests.
# Either way they are spread over zones.
apart: required

# How many brokers of a region may be evicted at once. Only 0 protects a single broker, and it blocks kubectl drain.
disruptionBudget:
  enabled: true
  maxUnavailable: 1

# Whether an upgrade runs jobs that check the configuration and restart the brokers safely. Turn this off if an
# injected sidecar keeps jobs from finishing.
upgradeJobs: true

# The upgrade from 0.5.0 stops all brokers of a region. It is refused without this value if that region is the only one,
# or if logs with `confirm` would refuse publishes meanwhile.
acceptDowntime: false

# For all pods.
nodeSelector: {}
tolerations: []
podLabels: {}
userID: 65532               # also the group. "platform" sets neither, for a platform that assigns them
serviceAccountName: ""      # an existing account. The jobs that restart the brokers have their own

# For brokers and gateways. A constraint without a labelSelector spreads the brokers, or the gateways, of each region.
topologySpreadConstraints: [] # [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
priorityClassName: ""
podAnnotations: {}          # also for the job that checks the configuration

# For brokers, gateways, and the jobs of upgrades and restores.
extraEnv: []                # [{name: WEBHOOK, valueFrom: {secretKeyRef: {name: alerts, key: url}}}], for ${WEBHOOK} in config
extraVolumes: []
extraVolumeMounts: []

# A CronJob for each region that runs geomq backup.
backup:
  enabled: false
  schedule: "0 3 * * *"
  address: ""               # s3://bucket/prefix, or /backups with a claim
  claim: ""                 # a PersistentVolumeClaim to mount at /backups
  keep: 14                  # backups per region; 0 keeps all
  certificateSecret: ""     # with TLS, a Secret with tls.crt and tls.key: geomq cert backup
  secret: ""                # a Secret with environment variables: AWS_*, and instead of the certificate an administrator's GEOMQ_USER and GEOMQ_PASSWORD
  serviceAccountName: ""    # for a web identity instead of AWS keys
  extraEnv: []              # for the jobs of backups and restores: [{name: AWS_REGION, value: eu-west-1}]
  deadlineSeconds: 82800    # a backup fails after 23 hours, so that the next one can start
  resources: {}

# For the Prometheus Operator. One Prometheus must scrape all regions, because a failed region cannot report.
monitoring:
  enabled: false
  certificateSecret: ""     # with TLS, a Secret with tls.crt and tls.key: geomq cert prometheus
  labels: {}                # the labels by which your Prometheus selects monitors and rules
