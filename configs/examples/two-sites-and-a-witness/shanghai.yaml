# Node 1 of region shanghai: one of two sites, with a witness at a third site.
#
# Before you use it: replace example.com with your host names, put your own key
# into example.key (the example is public), and create a certificate:
#   geomq cert shanghai-1 --host shanghai.geomq.example.com

region: shanghai
regions: [shanghai, hangzhou]   # the same list on every node
# Two sites alone cannot distinguish a failure from a partition. The site that still
# reaches the witness has a majority, and the other site fails over to it.
witnesses: [office]
data: /var/lib/geomq
tls: {cert: shanghai-1.crt, key: shanghai-1.key, ca: ca.crt}   # relative to this file
users_file: example.users

listen:
  nats: 0.0.0.0:4222
  gossip: 0.0.0.0:7946
  admin: 0.0.0.0:8300
advertise:
  nats: shanghai.geomq.example.com:4222
  gossip: shanghai.geomq.example.com:7946
  admin: shanghai.geomq.example.com:8300

gossip:
  join: [hangzhou.geomq.example.com:7946]
  key_file: example.key

# These are the defaults. `takeover: manual` and `failback: manual` leave both steps
# to an operator: geomq failover, geomq failback.
failover:
  takeover: auto
  failback: auto
  home_after: 30s

logs:
  - name: ORDERS
    topics: [orders.>]
    retention:
      max_age: 7d
