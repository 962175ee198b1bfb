package drill

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestGatewayRemedyMatchesTheError(t *testing.T) {
	for err, want := range map[error]string{
		syscall.ECONNREFUSED:  "start it",
		nats.ErrAuthorization: "GEOMQ_PASSWORD",
		errors.New("nats: Authorization Violation: only listed users may connect"): "GEOMQ_PASSWORD",
	} {
		if got := gatewayRemedy(err); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}
