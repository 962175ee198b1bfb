package private

import "fmt"

// knownServer is the version of nats-server that this package was checked against.
const knownServer = "2.15.4"

// CheckVersion returns an error that wraps ErrUnsupported unless this package supports the given version of nats-server.
// With another version no server may be started, and no linked function called.
func CheckVersion(version string) error {
	if version == knownServer {
		return nil
	}
	return fmt.Errorf("%w: this binary was built with nats-server %s, but geomq uses the server's internals and supports only %s; use a released binary, or rebuild after: go get github.com/nats-io/nats-server/v2@v%[3]s",
		ErrUnsupported, version, knownServer)
}
