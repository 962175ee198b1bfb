broker:
    nodes:
        - us-east-1
        - us-east-2
    open_wait: ${open_wait}
    witness: eu-west-1
data: ${data}/us-east-2
gateway:
    elsewhere: false
gossip:
    join:
        - ${us-east-1.gossip}
        - ${eu-west-1.gossip}
    key: VEtTTE5VVk5JSDdJVjJCRg==
listen:
    admin: ${us-east-2.admin}
    cluster: ${us-east-2.cluster}
    gateway: ${us-east-2.gateway}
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
    - name: CLICKS
      queues: 3
      topics:
        - clicks.>
    - compress: true
      name: ARCHIVE
      topics:
        - archive.>
    - later: 8784h0m0s
      name: REMINDERS
      retention:
        max_age: 1756800h0m0s
      topics:
        - reminders.>
node: us-east-2
region: us-east
regions:
    - us-east
    - eu-west
users_file: ${files}/users.yaml
