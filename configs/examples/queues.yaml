# One node whose log has four queues: for more throughput than one queue, or one
# ordered consumer, can handle.
#
#   geomq config check queues.yaml
#   geomq server -c queues.yaml
#
# Then publish to orders.created.42 with any NATS client. All messages of order 42
# are in one queue, ORDERS-0@us-east to ORDERS-3@us-east, in the order in which they
# were acknowledged. `geomq sub ORDERS` reads them all.
region: us-east
data: ./geomq-data

logs:
  - name: ORDERS
    topics: [orders.>]
    queues: 4
    # The token of the subject that selects the queue, counted from 1: the 42 of
    # orders.created.42. Without this it is the whole subject. A subject that has no
    # third token, such as orders.created, goes to any queue. "header: Customer" uses
    # that header instead, at the cost of one more hop in the broker.
    key:
      token: 3
    # Limits apply to each queue.
    retention:
      max_age: 7d
      max_bytes: 10GiB
