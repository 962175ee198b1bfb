package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
)

// dropLost deletes the log's JetStream consumers that cannot be imported, because their only copy is on a broker that is down.
// The cluster waits for them before it removes a copy, and the log would stay closed meanwhile.
func (l *Placement) dropLost(ctx context.Context) error {
	var list server.JSApiConsumerListResponse
	if err := l.cfg.API.Read(ctx, "CONSUMER.LIST."+l.cfg.ID.Stream(), server.JSApiConsumersRequest{}, &list); err != nil {
		return fmt.Errorf("list the consumers of %s: %w", l.cfg.ID, err)
	}
	for _, name := range list.Missing {
		err := l.cfg.API.Call(ctx, "CONSUMER.DELETE."+l.cfg.ID.Stream()+"."+name, nil, nil)
		if err != nil && !errors.Is(err, context.DeadlineExceeded) && !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) { // the response would come from its leader
			return fmt.Errorf("remove the consumer %s of %s, whose broker is unreachable: %w", name, l.cfg.ID, err)
		}
	}
	return nil
}
