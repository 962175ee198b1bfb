# Node 2 of region us-east: a master and a slave, on two machines.
#
# Before you use it: replace example.com with your host names, put your own key
# into example.key (the example is public), and create a certificate:
#   geomq cert us-east-2 --host us-east-2.geomq.example.com

region: us-east
node: us-east-2
regions: [us-east, eu-west]   # the same list on every node
data: /var/lib/geomq
tls: {cert: us-east-2.crt, key: us-east-2.key, ca: ca.crt}   # relative to this file
users_file: example.users

listen:
  nats: 0.0.0.0:4222
  gossip: 0.0.0.0:7946
  admin: 0.0.0.0:8300
  gateway: 0.0.0.0:4223      # clients connect here, on any node of the region
advertise:
  nats: us-east-2.geomq.example.com:4222
  gossip: us-east-2.geomq.example.com:7946
  admin: us-east-2.geomq.example.com:8300

gossip:
  join: [us-east-1.geomq.example.com:7946]
  key_file: example.key

# Each node runs its own broker. The master accepts publishes, and the slave replicates
# them. If the master fails, a majority of the nodes and the witness promotes the slave.
# Without a witness an operator must do so, and a master also stops when its slave fails,
# because it cannot rule out that the slave was promoted.
broker:
  nodes: [us-east-1, us-east-2]   # the preferred master first; the same on both nodes
  witness: eu-west-1              # a voting node in another region; it needs no configuration for this

logs:
  - name: ORDERS
    topics: [orders.>]
    mode: sync   # acknowledge once the slave has the message on disk; async does not wait for it
    retention:
      max_age: 7d
