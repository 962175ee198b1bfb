package consumers

import (
	"context"
	"fmt"

	"geomq/broker/datadir"
	"geomq/broker/internal/jsapi"
	"geomq/broker/private"
	"geomq/geo"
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
