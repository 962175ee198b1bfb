# This node of geomq. What is left out has a default: geomq config reference
#
#   geomq config check /etc/geomq/geomq.yaml    # every mistake at once
#   systemctl enable --now geomq
#
# Region names are part of what is stored: choose them before the first start.
region: us-east
data: /var/lib/geomq

# Only this machine reaches the node like this. Before others may, it needs certificates:
# geomq cert --help
listen:
  nats: 127.0.0.1:4222      # clients
  gossip: 127.0.0.1:7946    # nodes of other regions
  admin: 127.0.0.1:8300     # geomq status, metrics, the page for browsers

# A log keeps the messages on its topics.
logs:
  - name: ORDERS
    topics: [orders.>]
    retention: {max_age: 7d, max_bytes: 10GiB}
