# Node 1 of region eu-west, in a deployment of three regions.
#
# Before you use it: replace example.com with your host names, put your own key
# into example.key (the example is public), and create a certificate:
#   geomq cert eu-west-1 --host eu-west-1.geomq.example.com

region: eu-west
node: eu-west-1
regions: [us-east, eu-west, ap-south]   # the same list on every node
data: /var/lib/geomq
tls: {cert: eu-west-1.crt, key: eu-west-1.key, ca: ca.crt}   # relative to this file
users_file: example.users

# 0.0.0.0 is every address of the machine, so the advertised addresses are required.
listen:
  nats: 0.0.0.0:4222
  gossip: 0.0.0.0:7946
  admin: 0.0.0.0:8300
advertise:
  nats: eu-west-1.geomq.example.com:4222
  gossip: eu-west-1.geomq.example.com:7946
  admin: eu-west-1.geomq.example.com:8300

gossip:
  # One member of any other region is enough; the others are discovered through it.
  join: [us-east-1.geomq.example.com:7946]
  # Relative to this file. The same key on every node.
  key_file: example.key

broker:
  max_store: 200GiB

# The same logs on every node. Each region writes its own and holds a replica of
# the others': ORDERS@us-east, ORDERS@eu-west and ORDERS@ap-south everywhere.
logs:
  - name: ORDERS
    topics: [orders.>]
    retention:
      max_age: 7d
  # Personal data that must not leave two regions: ap-south gets no replica.
  - name: CUSTOMERS
    topics: [customers.>, consents.*]
    regions: [us-east, eu-west]
    flush: sync
    retention:
      max_age: 4w
      max_bytes: 50GiB
