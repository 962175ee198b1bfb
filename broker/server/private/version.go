package private

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// knownServers are the versions of nats-server that this package was checked against: those of go.mod and release.mod.
var knownServers = []string{"2.15.3", "2.15.4"}

// oldServer selects the code for the older version. It follows the server that is linked, whichever module has chosen that.
const oldServer = server.VERSION == "2.15.3"

// CheckVersion returns an error that wraps ErrUnsupported unless this package supports the given version of nats-server.
// With another version no server may be started, and no linked function called.
func CheckVersion(version string) error {
	if slices.Contains(knownServers, version) {
		return nil
	}
	return fmt.Errorf("%w: this binary was built with nats-server %s, but geomq uses the server's internals and supports only %s; use a released binary, or rebuild after: go get github.com/nats-io/nats-server/v2@v%s",
		ErrUnsupported, version, strings.Join(knownServers, " and "), knownServers[len(knownServers)-1])
}
