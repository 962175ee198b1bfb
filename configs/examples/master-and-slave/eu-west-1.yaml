# The only node of region eu-west, witness for the two of us-east.
#
# Before you use it: replace example.com with your host names, put your own key
# into example.key (the example is public), and create a certificate:
#   geomq cert eu-west-1 --host eu-west-1.geomq.example.com

region: eu-west
node: eu-west-1
regions: [us-east, eu-west]   # the same list on every node
data: /var/lib/geomq
tls: {cert: eu-west-1.crt, key: eu-west-1.key, ca: ca.crt}   # relative to this file
users_file: example.users

listen:
  nats: 0.0.0.0:4222
  gossip: 0.0.0.0:7946
  admin: 0.0.0.0:8300
  gateway: 0.0.0.0:4223      # clients connect here, on any node of the region
advertise:
  nats: eu-west-1.geomq.example.com:4222
  gossip: eu-west-1.geomq.example.com:7946
  admin: eu-west-1.geomq.example.com:8300

gossip:
  join: [us-east-1.geomq.example.com:7946]
  key_file: example.key

logs:
  - name: ORDERS
    topics: [orders.>]
    retention:
      max_age: 7d
