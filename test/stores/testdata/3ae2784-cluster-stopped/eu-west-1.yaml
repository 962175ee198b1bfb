broker:
    open_wait: ${open_wait}
data: ${data}/eu-west-1
gossip:
    join:
        - ${us-east-1.gossip}
        - ${us-east-2.gossip}
        - ${us-east-3.gossip}
    key: V1JaVFc0QlI2QUtYSEg2Nw==
listen:
    admin: ${eu-west-1.admin}
    cluster: ${eu-west-1.cluster}
    gossip: ${eu-west-1.gossip}
    nats: ${eu-west-1.nats}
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
    - name: CLICKS
      queues: 3
      topics:
        - clicks.>
    - name: ARCHIVE
      topics:
        - archive.>
node: eu-west-1
region: eu-west
regions:
    - us-east
    - eu-west
