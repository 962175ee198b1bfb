package private

import (
	"fmt"
	"slices"
	"strings"
)

// knownServers are the versions of nats-server that this package was checked against.
var knownServers = []string{"2.15.2", "2.15.3"}

// CheckVersion returns an error that wraps ErrUnsupported unless this package supports the given version of nats-server.
// With another version nothing else in the package may be called.
func CheckVersion(version string) error {
	if slices.Contains(knownServers, version) {
		return nil
	}
	return fmt.Errorf("%w: this binary was built with nats-server %s, but geomq uses the server's internals and supports only %s; use a released binary, or rebuild after: go get github.com/nats-io/nats-server/v2@v%s",
		ErrUnsupported, version, strings.Join(knownServers, " and "), knownServers[len(knownServers)-1])
}
