# Configuration of this geomq node. For omitted options and their defaults: geomq config reference
#
#   geomq config check /etc/geomq/geomq.yaml    # reports all errors
#   systemctl enable --now geomq
#
# Region names are part of the stored data: choose them before the first start.
region: us-east
data: /var/lib/geomq

# These addresses are local only. Listening on others requires certificates and a users file:
# geomq init --help
listen:
  nats: 127.0.0.1:4222      # clients
  gossip: 127.0.0.1:7946    # nodes of other regions
  admin: 127.0.0.1:8300     # geomq status, metrics, the dashboard
  # rocketmq: 127.0.0.1:9876  # RocketMQ clients; also enable the log RMQ below

# A log stores the messages published to its topics.
logs:
  - name: ORDERS
    topics: [orders.>]
    retention: {max_age: 7d, max_bytes: 10GiB}
  # - {name: RMQ, topics: [rmq.>], queues: 8, key: {token: 4}, later: 1d, retention: {max_age: 7d}}
