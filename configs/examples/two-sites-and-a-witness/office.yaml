# The witness: it votes and stores the regions' decisions, but no messages. It needs
# little: a small machine at a third site that reaches both sites, 100 MB of disk.
#
# Its certificate: geomq cert office-1 --host office.geomq.example.com

region: office
role: witness
regions: [shanghai, hangzhou]   # the same lists on every node
witnesses: [office]
data: /var/lib/geomq
tls: {cert: office-1.crt, key: office-1.key, ca: ca.crt}   # relative to this file
users_file: example.users

listen:
  nats: 0.0.0.0:4222        # the regions' links, no clients
  gossip: 0.0.0.0:7946
  admin: 0.0.0.0:8300
advertise:
  nats: office.geomq.example.com:4222
  gossip: office.geomq.example.com:7946
  admin: office.geomq.example.com:8300

gossip:
  join: [shanghai.geomq.example.com:7946]
  key_file: example.key
