package private

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// RemoveServiceImport has an account publish at subject into another one no more. Where that can't be done by
// this version, the error wraps ErrOther, and a restart of the server does it.
func RemoveServiceImport(account *server.Account, other, subject string) error {
	if !slices.Contains(knownServers, server.VERSION) {
		return fmt.Errorf("%w: it is version %s", ErrOther, server.VERSION)
	}
	removeServiceImport(account, other, subject)
	return nil
}
