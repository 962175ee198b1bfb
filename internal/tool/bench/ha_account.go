package bench

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/tool/lab"
)

// countLosses checks that each acknowledged message is in the log at its acknowledged position. lost counts those that are
// not, and kept counts the lost ones that are in a ledger.
func (r *haRegion) countLosses(ctx context.Context) (lost, kept int, err error) {
	if err := r.awaitSlaves(ctx); err != nil {
		return 0, 0, err
	}
	r.client.mu.Lock()
	acked := maps.Clone(r.client.acked)
	r.client.mu.Unlock()
	missing := acked
	err = lab.Within(ctx, "reading the log", func(context.Context) error {
		missing = maps.Clone(acked)
		for _, stream := range r.streams {
			if err := r.client.removeFound(ctx, stream, missing); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || len(missing) == 0 {
		return len(missing), 0, err
	}
	lost = len(missing)
	for _, n := range r.nodes {
		if err := removeLedgered(ctx, n, missing); err != nil {
			return lost, lost - len(missing), err
		}
	}
	return lost, lost - len(missing), nil
}

// removeFound reads a whole stream and removes its messages from missing.
func (c *haClient) removeFound(ctx context.Context, stream string, missing map[int]haPosition) error {
	s, err := c.js.Stream(ctx, stream)
	if err != nil {
		return err
	}
	last := s.CachedInfo().State.LastSeq
	reader, err := s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{FilterSubjects: []string{"orders.>"}})
	if err != nil {
		return err
	}
	messages, err := reader.Messages()
	if err != nil {
		return err
	}
	defer messages.Stop()
	stop := context.AfterFunc(ctx, messages.Stop)
	defer stop()
	for {
		m, err := messages.Next(jetstream.NextMaxWait(10 * time.Second))
		if err != nil {
			return errors.Join(ctx.Err(), err)
		}
		meta, err := m.Metadata()
		if err != nil {
			return err
		}
		removeIfAt(missing, numberOf(m.Data()), haPosition{stream, meta.Sequence.Stream})
		if meta.Sequence.Stream >= last || meta.NumPending == 0 {
			return nil
		}
	}
}

// removeLedgered removes the entries in n's ledger from missing.
func removeLedgered(ctx context.Context, n *lab.Node, missing map[int]haPosition) error {
	adminClient, err := apiclient.NewClient(n.Admin)
	if err != nil {
		return err
	}
	defer adminClient.Close()
	for q := (api.LedgerQuery{Limit: 1000}); ; {
		page, err := adminClient.Ledger(ctx, regionName, q)
		if err != nil {
			return err
		}
		for _, e := range page.Records {
			if number, err := strconv.Atoi(e.Key); err == nil {
				removeIfAt(missing, number, haPosition{e.Log, uint64(e.Offset)})
			}
		}
		if page.Next == "" {
			return nil
		}
		q.After = page.Next
	}
}

func removeIfAt(missing map[int]haPosition, number int, at haPosition) {
	if missing[number] == at {
		delete(missing, number)
	}
}

// awaitSlaves waits until every node of a master-slave region has the last acknowledged message. Any entries that it
// truncated are then in its ledger.
func (r *haRegion) awaitSlaves(ctx context.Context) error {
	if !r.setup.elects {
		return nil
	}
	last := r.client.last()
	for _, n := range r.nodes {
		err := lab.Within(ctx, "the copy of "+n.Name, func(ctx context.Context) error {
			return holds(ctx, n, last)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// last returns the highest acknowledged position.
func (c *haClient) last() (last haPosition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range c.acked {
		if at.offset > last.offset {
			last = at
		}
	}
	return last
}

// holds returns nil if the node's own copy has reached p.
func holds(ctx context.Context, n *lab.Node, p haPosition) error {
	conn, err := nats.Connect("nats://" + n.NATS)
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	s, err := js.Stream(ctx, p.stream)
	if err != nil {
		return err
	}
	_, err = s.GetMsg(ctx, p.offset)
	return err
}
