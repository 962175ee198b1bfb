package groups

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/logs"
)

// Starting the senders for 40 regions at once lets the race detector find shared state.
func TestSyncStartsForManyRegions(t *testing.T) {
	cfg := &configs.Config{Region: "r0", Data: t.TempDir()}
	for i := range 40 {
		cfg.Regions = append(cfg.Regions, geo.Region(fmt.Sprintf("r%d", i)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	asked := make(chan geo.Region, 1000)
	coord := New(Deps{
		Config: cfg, Positions: NewPositions("r0"), Lead: logs.StandaloneRole{}, Log: slog.New(slog.DiscardHandler),
		Node: echoNode{recipients: asked},
	})
	ended := make(chan struct{})
	go func() { coord.Run(ctx); close(ended) }()
	all := map[geo.Region]bool{}
	for len(all) < len(cfg.Regions)-1 {
		select {
		case to := <-asked:
			all[to] = true
		case <-ctx.Done():
			t.Fatalf("only %v were contacted", all)
		}
	}
	cancel()
	<-ended
}

// echoNode reports the recipient of each update, and replies with the update.
type echoNode struct {
	Node
	recipients chan<- geo.Region
}

func (n echoNode) SendUpdate(_ context.Context, to geo.Region, update []byte) ([]byte, error) {
	n.recipients <- to
	return update, nil
}
