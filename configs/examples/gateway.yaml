# A gateway beside applications: NATS clients connect to it as to any NATS server,
# and it proxies them to a healthy broker. When that broker fails, even silently,
# the gateway closes their connections, and they reconnect to another one.
#
#   geomq gateway -c gateway.yaml --check   # reports all errors
#   geomq gateway -c gateway.yaml
#   geomq gateway status
#
# Omitted options have defaults.

# Where applications connect. Beyond loopback it needs a tls.cert, or
# `insecure: true` if the brokers require TLS anyway or the network is private.
listen: 127.0.0.1:4222
# HTTP: /metrics for Prometheus, /status, /healthz, /readyz.
admin: 127.0.0.1:8310
# Only /metrics, for a Prometheus on another machine.
# metrics: 0.0.0.0:8311

# This region's brokers come first, then eu-west's, then all others by round-trip time.
region: us-east
prefer: [eu-west]
# auto fails clients back gracefully once their region has been healthy for this long.
failback: auto
home_after: 30s

# A broker that does not respond for this long is considered down.
dead_after: 2s

# Instead of listing brokers, a gateway can discover them, and the states of their
# regions, from any reachable node:
#   join: ["http://127.0.0.1:8300", "http://127.0.0.1:8302"]
backends:
  - server: nats://127.0.0.1:4223
    region: us-east
    # With the node's admin API the gateway also detects a broker that responds but
    # does not serve its logs.
    admin: http://127.0.0.1:8300
  - server: nats://127.0.0.1:4224
    region: us-east
    admin: http://127.0.0.1:8301
  - server: nats://127.0.0.1:4225
    region: eu-west
    admin: http://127.0.0.1:8302
