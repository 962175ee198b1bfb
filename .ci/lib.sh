# Shared by .ci/run and .ci/full. See docs/testing.md.
cd "$(dirname "$0")/.."

step() { printf '\n== %s (%ss)\n' "$*" "$SECONDS"; }

# The commit determines the seeds, so a run can be repeated.
commit=$(git rev-parse HEAD)
export GEOMQ_SEED=${GEOMQ_SEED:-$((16#${commit:0:12}))}
export RAPID_SEED=$GEOMQ_SEED
export GEOMQ_LAB_SECONDS=${GEOMQ_LAB_SECONDS:-40}

# With -trimpath, clones in different directories share the build cache. Without -vet=off, go test would analyse every
# dependency for a few vet checks, and again for the race build. .ci/lint runs all of them.
GOFLAGS="$(go env GOFLAGS) -trimpath -vet=off"
export GOFLAGS

# Use real events if a directory next to the checkout has some. Otherwise tests generate events.
for file in ../*/data/*.json.gz; do
  if [ -f "$file" ]; then export GEOMQ_EVENTS=${GEOMQ_EVENTS:-$(realpath "$file")}; fi
done

scratch=$(mktemp -d)
background= # the process group of a background job
failed=     # the steps that failed
finish() {
  local status=$?
  [ -z "$background" ] || kill -- "-$background" 2>/dev/null || true
  if [ -s "$scratch/results" ]; then
    step "summary of commit ${commit:0:12} with GEOMQ_SEED=$GEOMQ_SEED"
    ci report
  fi
  rm -rf "$scratch"
  [ "$status" = 0 ] || echo "$0 failed${failed:+: $failed}"
}
trap finish EXIT
trap 'exit 130' INT TERM

go build -o "$scratch/ci" ./test/ci
ci() { "$scratch/ci" -results "$scratch/results" "$@" </dev/null; }

# need COMMAND:PACKAGE... installs the Debian package of each command that is missing.
need() {
  local tool missing=()
  for tool; do
    command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
  done
  [ ${#missing[@]} -gt 0 ] || return 0
  echo "installing ${missing[*]}"
  timeout 300 apt-get update -qq
  DEBIAN_FRONTEND=noninteractive timeout 900 apt-get install -y -qq --no-install-recommends "${missing[@]}" </dev/null >/dev/null
}

# need_history fetches the commits of the releases that tests build.
need_history() {
  if [ "$(git rev-parse --is-shallow-repository)" = true ]; then git fetch --quiet --unshallow; fi
}

# prepare_slow provides what the suites with fault tests need.
prepare_slow() {
  need node:nodejs npm:npm ip:iproute2 mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs sysctl:procps script:bsdutils
  [ -d test/chaos/natsjs/node_modules ] || timeout 300 npm ci --prefix test/chaos/natsjs --prefer-offline --ignore-scripts --no-audit --no-fund
  timeout 600 go tool -modfile=test/chaos/natscli/natscli.mod -n nats >/dev/null # builds it into the cache
  need_history
}

# prepare_java downloads RocketMQ, and compiles and lints the Java scenarios. Its arguments are those of the install script.
prepare_java() {
  need javac:default-jdk-headless mvn:maven
  timeout 900 test/rocketmq/java/install "$@" </dev/null
}

# prepare_containers provides a container engine, Kubernetes' control plane, and the linters of test/containers.
prepare_containers() {
  need podman:podman buildah:buildah runc:runc /usr/lib/podman/netavark:netavark /usr/lib/podman/aardvark-dns:aardvark-dns \
    iptables:iptables nft:nftables conntrack:conntrack ip:iproute2 unshare:util-linux openssl:openssl python3:python3
  need_history
  local tools=${XDG_CACHE_HOME:-$HOME/.cache}/geomq/container-tools
  PATH=$tools/bin:$PATH
  if ! hash etcd kube-apiserver kube-controller-manager kubectl helm docker-compose ruff mypy shellcheck 2>/dev/null; then
    timeout 900 micromamba create -q -y -p "$tools" -c conda-forge etcd kubernetes-server=1.34 kubernetes-client=1.34 \
      kubernetes-helm=4.2 docker-compose=5 ruff=0.16 mypy=2.3 shellcheck=0.11 </dev/null
    hash -r
  fi
}

echo "$(go version), commit ${commit:0:12}, GEOMQ_SEED=$GEOMQ_SEED"
go mod download || go mod download || go mod download
