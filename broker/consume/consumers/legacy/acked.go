package legacy

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
)

// AckedStamp returns a cheap value that changes whenever the result of Acked does.
func (d Driver) AckedStamp(name string) private.Stamp {
	return private.AckedStamp(datadir.Stream(d.api.Data, d.id.Stream()), name)
}

// Acked reads a consumer's acknowledgement state, which is empty for an unused consumer. In a cluster, this server must
// have a copy of the log.
func (d Driver) Acked(name string) (private.Acked, error) {
	acked, err := private.ReadAcked(datadir.Stream(d.api.Data, d.id.Stream()), name)
	if err != nil {
		return private.Acked{}, fmt.Errorf("read the state of consumer %s of %s: %w", name, d.id, err)
	}
	return acked, nil
}

// Probe sends a pull request that no entry fits. JetStream gives up on an entry that has reached the delivery
// limit only while a request is waiting.
func (d Driver) Probe(name string) error {
	request, _ := json.Marshal(server.JSApiConsumerGetNextRequest{Batch: 1, MaxBytes: 1, Expires: probeExpiry}) // cannot fail: only numbers
	subject := jsapi.RawPrefix + jsapi.NextEndpoint + d.id.Stream() + "." + name
	// The server drops a request whose reply subject has no subscriber.
	if _, err := d.api.Conn.Request(subject, request, 2*probeExpiry); err != nil && !errors.Is(err, nats.ErrTimeout) {
		return fmt.Errorf("probe the consumer %s of %s: %w", name, d.id, err)
	}
	return nil
}

// probeExpiry is short, so that a probe is not counted as a waiting member.
const probeExpiry = 50 * time.Millisecond
