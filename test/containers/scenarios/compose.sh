# The commands at the top of the Compose file give a deployment without warnings, whose clients survive a killed region.
. "$ROOT/test/containers/lib.sh"
export COMPOSE_FILE=$ROOT/deploy/compose/compose.yaml
build_image bin/geomq "$GEOMQ_IMAGE"
podman system service -t 0 "$DOCKER_HOST" >engine.log 2>&1 &
await test -S /run/podman.sock
# Without systemd, podman runs health checks only on request.
while sleep 5; do
  podman ps -q --filter health=starting | xargs -rn1 podman healthcheck run || continue
done >/dev/null 2>&1 &

step "start"
docker-compose up -d --wait 2>compose.log
if grep -i warn compose.log; then exit 1; fi
await no_warnings docker-compose exec -T us-east-1 geomq status
docker-compose run --rm -T init cert app --dir /data/authority
for file in app.crt app.key ca.crt; do docker-compose cp "us-east-1:/etc/geomq/authority/$file" .; done
export GEOMQ_CERT=app.crt GEOMQ_KEY=app.key GEOMQ_CA=ca.crt
start_traffic tls://localhost:4222 10s

step "kill us-east"
docker-compose kill us-east-{1,2,3}
await publishes_in 'eu-west|ap-south'
await prints 'down, see' docker-compose exec -T eu-west-1 geomq region ls

step "fail back"
docker-compose start us-east-{1,2,3}
await publishes_in us-east
check_traffic
await docker-compose exec -T us-east-1 geomq verify
