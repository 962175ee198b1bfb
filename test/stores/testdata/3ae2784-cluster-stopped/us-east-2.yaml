broker:
    brokers: 3
    open_wait: ${open_wait}
    routes:
        - ${us-east-1.cluster}
        - ${us-east-2.cluster}
        - ${us-east-3.cluster}
data: ${data}/us-east-2
gossip:
    join:
        - ${us-east-1.gossip}
        - ${us-east-3.gossip}
        - ${eu-west-1.gossip}
    key: V1JaVFc0QlI2QUtYSEg2Nw==
listen:
    admin: ${us-east-2.admin}
    cluster: ${us-east-2.cluster}
    gossip: ${us-east-2.gossip}
    nats: ${us-east-2.nats}
logs:
    - key:
        token: 2
      name: ORDERS
      queues: 2
      topics:
        - orders.>
    - flush: sync
      name: EVENTS
      topics:
        - events.>
      view: true
    - mode: multi-master
      name: CLICKS
      queues: 3
      topics:
        - clicks.>
    - name: ARCHIVE
      topics:
        - archive.>
node: us-east-2
region: us-east
regions:
    - us-east
    - eu-west
