broker:
    open_wait: ${open_wait}
data: ${data}/eu-west-1
gossip:
    join:
        - ${us-east-1.gossip}
        - ${us-east-2.gossip}
    key: V1lTSkpWUEhPTU5WVDRFSw==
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
node: eu-west-1
region: eu-west
regions:
    - us-east
    - eu-west
users_file: ${files}/users.yaml
