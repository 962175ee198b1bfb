package private

import "github.com/nats-io/nats-server/v2/server"

// RemoveServiceImport removes the import by which account publishes to subject in the account other.
func RemoveServiceImport(account *server.Account, other, subject string) {
	removeServiceImport(account, other, subject)
}
