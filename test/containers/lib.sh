# Functions for all scenarios. A scenario fails with its first command that fails.
set -Eeuo pipefail
trap 'echo "failed at ${BASH_SOURCE[0]##*/}:$LINENO: $BASH_COMMAND" >&2' ERR
trap '[ $? = 0 ] || tail -n 15 ./*.log' EXIT
export GEOMQ_IMAGE=localhost/geomq:test

step() { printf '== %s (%s s)\n' "$*" "$SECONDS"; }

# await COMMAND... repeats a command until it succeeds.
await() {
  local deadline=$((SECONDS + 180))
  until "$@" >await.log 2>&1; do
    if [ $SECONDS -ge $deadline ]; then
      echo "timed out: $*"
      cat await.log
      return 1
    fi
    sleep 1
  done
}

# prints PATTERN COMMAND... succeeds if the command does, and prints a matching line.
prints() {
  local output
  if output=$("${@:2}" 2>&1) && grep -Eq -- "$1" <<<"$output"; then return; fi
  echo "${*:2}: want success and '$1', got: $output"
  return 1
}

# refused PATTERN COMMAND... succeeds if the command fails, and prints a matching line.
refused() {
  local output
  if ! output=$("${@:2}" 2>&1) && grep -Eq -- "$1" <<<"$output"; then return; fi
  echo "${*:2}: want a failure and '$1', got: $output"
  return 1
}

# no_warnings COMMAND... succeeds if a geomq status does, and lists no problem.
no_warnings() {
  "$@" >status.log && ! grep '^!' status.log
}

# manual_block PAGE TEXT prints the code block of a page that contains the text.
manual_block() {
  awk -v RS='```[a-z]*' -v text="$2" 'NR % 2 == 0 && index($0, text) { print; found++ } END { exit found != 1 }' "$ROOT/docs/$1"
}

# build_image BINARY NAME builds the Containerfile around a development binary and its shared libraries.
build_image() {
  local context platform
  context=$(mktemp -d)
  platform=$(podman info --format '{{.Host.Arch}}')
  mkdir -p "$context"/{"linux_$platform",empty,image/etc/geomq}
  cp "$1" "$context/linux_$platform/geomq"
  if ldd "$1" >libraries; then
    grep -o '/[^ ]*' libraries | xargs cp -L --parents -t "$context/image"
  fi
  sed 's,/var/lib/geomq,/data,' "$ROOT/deploy/packages/geomq.yaml" >"$context/image/etc/geomq/geomq.yaml"
  buildah build -q --isolation chroot --build-arg "TARGETARCH=$platform" -t "$2" -f "$ROOT/deploy/container/Containerfile" "$context" >/dev/null
}

# start_traffic URL PAUSE starts an application of us-east, and check_traffic stops it with its verdict.
start_traffic() {
  : >origins.log
  probe "$1" traffic "$2" >origins.log 2>probe.log &
  traffic=$!
  await publishes_in us-east
}

check_traffic() {
  kill "$traffic"
  wait "$traffic"
  tail -n 1 probe.log
}

publishes_in() { prints "ORDERS@($1)" tail -n 1 origins.log; }
