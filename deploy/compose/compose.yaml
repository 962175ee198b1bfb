# Three regions on one machine, us-east with three brokers:
#
#   docker compose up -d --wait
#   docker compose exec us-east-1 geomq status
#
# Applications connect with TLS to localhost:4222 (us-east), 4223 (eu-west) or 4224 (ap-south). These commands create
# a certificate for one. It can use every log, but has no admin role:
#
#   docker compose run --rm init cert app --dir /data/authority
#   for file in app.crt app.key ca.crt; do docker compose cp us-east-1:/etc/geomq/authority/$file .; done
#
# The directories client, backup and prometheus in /etc/geomq have the certificates of the operator, backup jobs and Prometheus.
#
# deploy/release builds the image; GEOMQ_IMAGE names another one. For regions on several machines run `geomq init`
# yourself: the volume "deployment" also has the CA's key, which must not be on any of them.
name: geomq

x-geomq: &geomq
  image: ${GEOMQ_IMAGE:-geomq:0.5.0}
  restart: unless-stopped
  depends_on: {init: {condition: service_completed_successfully}}

x-node: &node
  <<: *geomq
  environment: # for the operator's commands
    GEOMQ_ADMIN: https://localhost:8300
    GEOMQ_CERT: /etc/geomq/client/client.crt
    GEOMQ_KEY: /etc/geomq/client/client.key
    GEOMQ_CA: /etc/geomq/client/ca.crt
  healthcheck: # the node responds
    test: [CMD, /usr/bin/geomq, region, ls]
    start_period: 1m
  # A graceful shutdown transfers leadership and flushes all data.
  stop_grace_period: 2m

x-gateway: &gateway
  <<: *geomq
  environment: # all gateways log in as the same user
    GEOMQ_CERT: /etc/geomq/gateway.us-east/gateway.crt
    GEOMQ_KEY: /etc/geomq/gateway.us-east/gateway.key
    GEOMQ_CA: /etc/geomq/gateway.us-east/ca.crt
  volumes: ["deployment:/etc/geomq:ro,nocopy"]
  healthcheck:
    test: [CMD, /usr/bin/geomq, gateway, status, --admin, "http://localhost:8310"]
    start_period: 1m
  stop_grace_period: 30s

services:
  # Writes certificates, keys and configurations at the first start. The other services mount its volume with nocopy:
  # otherwise Docker would first fill it from the image's /etc/geomq, which belongs to root.
  init:
    image: ${GEOMQ_IMAGE:-geomq:0.5.0}
    command: [init, --if-missing, --dir, /data, --region, "us-east=us-east-1,us-east-2,us-east-3", --region, eu-west=eu-west-1, --region, ap-south=ap-south-1,
      --gateway, us-east=us-east, --gateway, eu-west=eu-west, --gateway, ap-south=ap-south, --gateway-tls, passthrough]
    volumes: ["deployment:/data"]

  us-east-1:
    <<: *node
    command: [server, -c, /etc/geomq/us-east-1/geomq.yaml, --data, /data]
    volumes: ["deployment:/etc/geomq:ro,nocopy", "us-east-1:/data"]
  us-east-2:
    <<: *node
    command: [server, -c, /etc/geomq/us-east-2/geomq.yaml, --data, /data]
    volumes: ["deployment:/etc/geomq:ro,nocopy", "us-east-2:/data"]
  us-east-3:
    <<: *node
    command: [server, -c, /etc/geomq/us-east-3/geomq.yaml, --data, /data]
    volumes: ["deployment:/etc/geomq:ro,nocopy", "us-east-3:/data"]
  eu-west-1:
    <<: *node
    command: [server, -c, /etc/geomq/eu-west-1/geomq.yaml, --data, /data]
    volumes: ["deployment:/etc/geomq:ro,nocopy", "eu-west-1:/data"]
  ap-south-1:
    <<: *node
    command: [server, -c, /etc/geomq/ap-south-1/geomq.yaml, --data, /data]
    volumes: ["deployment:/etc/geomq:ro,nocopy", "ap-south-1:/data"]

  # Gateways connect applications to their region, and fail them over while it is down. They pass TLS through.
  us-east:
    <<: *gateway
    command: [gateway, --region, us-east, --listen, "0.0.0.0:4222", --insecure, --admin, "localhost:8310", --join, "https://us-east-1:8300", --join, "https://eu-west-1:8300"]
    ports: ["127.0.0.1:4222:4222"]
  eu-west:
    <<: *gateway
    command: [gateway, --region, eu-west, --listen, "0.0.0.0:4222", --insecure, --admin, "localhost:8310", --join, "https://eu-west-1:8300", --join, "https://us-east-1:8300"]
    ports: ["127.0.0.1:4223:4222"]
  ap-south:
    <<: *gateway
    command: [gateway, --region, ap-south, --listen, "0.0.0.0:4222", --insecure, --admin, "localhost:8310", --join, "https://ap-south-1:8300", --join, "https://us-east-1:8300"]
    ports: ["127.0.0.1:4224:4222"]

volumes: {deployment: , us-east-1: , us-east-2: , us-east-3: , eu-west-1: , ap-south-1: }
