# One region, one node: the smallest deployment.
#
#   geomq config check one-node.yaml     # reports all errors
#   geomq server -c one-node.yaml
#
# Then publish to orders.created at nats://127.0.0.1:4222 with any NATS client,
# and read the stream ORDERS@us-east.
#
# Omitted options have defaults; `geomq config reference` lists all fields.

# The node's region. The name becomes part of stream names, so it is a DNS
# label: a-z, 0-9 and the hyphen.
region: us-east

# The data directory. A relative path is resolved against the working directory.
data: ./geomq-data

# These are the defaults. All of them are reachable from this machine only, which
# is why neither a key nor `insecure: true` is needed.
listen:
  nats: 127.0.0.1:4222      # clients
  gossip: 127.0.0.1:7946    # discovery by other regions
  admin: 127.0.0.1:8300     # HTTP: health, metrics, the API behind `geomq status`

# A log stores the messages of its topics under one retention policy.
logs:
  - name: ORDERS
    # "orders.>" is every subject that begins with "orders."; one subject can't
    # belong to two logs.
    topics: [orders.>]
    # The oldest messages are removed when any of the limits is reached. Sizes are written
    # 512MiB, 10GiB or 10GB, durations 30s, 5m, 12h, 7d or 2w.
    retention:
      max_age: 7d
      max_bytes: 10GiB
    # async acknowledges once a message is in the page cache, which survives a crash
    # of the process. sync, the default, waits for the disk, which also survives a power failure.
    flush: async
