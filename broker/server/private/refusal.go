package private

import (
	"reflect"

	"github.com/nats-io/nats-server/v2/server"
)

// SendError sends a client a detailed error before the server's generic authorization error.
func SendError(client server.ClientAuthentication, text string) {
	if at := reflect.ValueOf(client); at.Type() == reflect.TypeOf((*server.Server)(nil).GetClient).Out(0) {
		sendErr(at.UnsafePointer(), text)
	}
}
