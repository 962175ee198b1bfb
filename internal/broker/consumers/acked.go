package consumers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/private"
)

// AckedStamp returns a cheap value that changes whenever the result of Acked does.
func (l *Log) AckedStamp(name string) private.Stamp {
	return private.AckedStamp(datadir.Stream(l.api.Data, l.id.Stream()), name)
}

// Acked reads a consumer's acknowledgement state, which is empty for an unused consumer. In a cluster, this server must
// have a copy of the log.
func (l *Log) Acked(name string) (private.Acked, error) {
	acked, err := private.ReadAcked(datadir.Stream(l.api.Data, l.id.Stream()), name)
	if err != nil {
		return private.Acked{}, fmt.Errorf("read the state of consumer %s of %s: %w", name, l.id, err)
	}
	return acked, nil
}

// ProbeConsumer sends a pull request that no entry fits. JetStream gives up on an entry that has reached the delivery
// limit only while a request is waiting.
func (l *Log) ProbeConsumer(name string) error {
	request, _ := json.Marshal(server.JSApiConsumerGetNextRequest{Batch: 1, MaxBytes: 1, Expires: probeExpiry}) // cannot fail: only numbers
	subject := jsapi.RawPrefix + jsapi.NextEndpoint + l.id.Stream() + "." + name
	// The server drops a request whose reply subject has no subscriber.
	if _, err := l.api.Conn.Request(subject, request, 2*probeExpiry); err != nil && !errors.Is(err, nats.ErrTimeout) {
		return fmt.Errorf("probe the consumer %s of %s: %w", name, l.id, err)
	}
	return nil
}

// probeExpiry is short, so that a probe is not counted as a waiting member.
const probeExpiry = 50 * time.Millisecond

// AckGivenUp acknowledges a dead-lettered entry, so that the consumer stops tracking it.
func (l *Log) AckGivenUp(ctx context.Context, name string, o geo.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	subject := fmt.Sprintf("$JS.ACK.%s.%s.1.%d.1.1.0", l.id.Stream(), name, o)
	if _, err := l.api.Conn.RequestWithContext(ctx, subject, nil); err != nil {
		return fmt.Errorf("acknowledge offset %d of %s for %s: %w", o, l.id, name, err)
	}
	return nil
}
