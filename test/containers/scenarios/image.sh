# The container of docs/install.md starts, passes its health check and stops cleanly, with the generated users and with others.
. "$ROOT/test/containers/lib.sh"
build_image bin/geomq "$GEOMQ_IMAGE"
ip address add 10.77.9.1/32 dev lo
manual_block install.md 'podman run' >manual.sh

check_container() {
  geomq init --data /data --region us-east=10.77.9.1 "$@" >/dev/null
  chown -R 65532 deployment/us-east-1
  bash -eu manual.sh
  await podman healthcheck run geomq
  await podman exec geomq geomq status
  await bash -c '. deployment/env && geomq pub orders.created first'
  podman stop geomq
  prints '^0 120$' podman inspect --type container --format '{{.State.ExitCode}} {{.Config.StopTimeout}}' geomq
  podman rm geomq
  podman volume rm geomq
  rm -r deployment
}

check_container
geomq user add alice --admin admin --file users.yaml >/dev/null
check_container --users users.yaml
