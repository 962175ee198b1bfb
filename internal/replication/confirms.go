package replication

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/geo/entry"
	"geomq/internal/logs"
	"geomq/mirror"
)

// maxPending limits the clients that wait for a confirmation.
const maxPending = 10_000

// ConfirmConfig configures Run. All fields are required.
type ConfirmConfig struct {
	Region geo.Region // the local region
	Conn   *nats.Conn // connection to a local broker
	// Subject is the prefix of client requests, which is followed by a log's stream name.
	Subject string
	// Querier reaches all regions, including the local one.
	Querier mirror.Querier
	// Regions returns the regions that hold a log. ok is false if the local region does not.
	Regions func(geo.CommitLog) (all []geo.Region, ok bool)
	// Entry reads an entry from the local copy.
	Entry func(context.Context, geo.CommitLog, geo.Offset) (entry.Entry, error)
}

// ServeConfirms serves clients' requests for which other regions have replicated a message, until ctx is cancelled. Every node of
// a region runs it, and each request goes to one of them.
func ServeConfirms(ctx context.Context, cfg ConfirmConfig) error {
	c := newConfirmer(ctx, cfg)
	defer c.group.Wait()
	return logs.ServeRequests(ctx, cfg.Conn, cfg.Subject, maxPending, func(m *nats.Msg) {
		respond(m, c.answer(ctx, strings.TrimPrefix(m.Subject, cfg.Subject), m.Data))
	}, func(m *nats.Msg) {
		respond(m, confirm.Answer{Error: fmt.Sprintf("%d clients are already waiting for confirmations: retry later", maxPending)})
	})
}

func respond(m *nats.Msg, answer confirm.Answer) {
	text, _ := json.Marshal(answer) // strings and numbers: cannot fail
	_ = m.Respond(text)             // the client may be gone
}

// confirmer tracks the replication progress of other regions for the logs that clients ask about.
type confirmer struct {
	ConfirmConfig
	closing context.Context
	group   sync.WaitGroup

	mu   sync.Mutex // guards ends
	ends map[replicaID]*endWatch
}

func newConfirmer(closing context.Context, cfg ConfirmConfig) *confirmer {
	return &confirmer{ConfirmConfig: cfg, closing: closing, ends: map[replicaID]*endWatch{}}
}

// replicaID identifies one region's copy of a log.
type replicaID struct {
	log    geo.CommitLog
	region geo.Region
}

func (c *confirmer) answer(ctx context.Context, stream string, data []byte) confirm.Answer {
	request, timeout, err := confirm.ParseRequest(data)
	if err != nil {
		return confirm.Answer{Error: err.Error(), Mistaken: true}
	}
	answer := confirm.Answer{Log: stream, Offset: request.Offset}
	id, err := geo.ParseCommitLog(stream)
	all, ok := c.Regions(id)
	if err != nil || !ok || id.Control() {
		answer.Error = fmt.Sprintf("region %s has no log %s", c.Region, stream)
		return answer
	}
	others := slices.DeleteFunc(slices.Clone(all), func(r geo.Region) bool { return r == id.Origin })
	if request.Regions > len(others) {
		answer.Error = fmt.Sprintf("%s is in %d regions besides its origin, so %d cannot confirm a message", stream, len(others), request.Regions)
		answer.Mistaken = true
		return answer
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer.Regions = c.await(ctx, id, others, request)
	answer.Confirmed = answer.Count() >= request.Regions
	answer.Digest = c.digest(id, request.Offset)
	return answer
}

// await blocks until enough regions have an entry or ctx is cancelled, and returns the state of all of them.
func (c *confirmer) await(ctx context.Context, log geo.CommitLog, others []geo.Region, request confirm.Request) []confirm.Holding {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan geo.Region, len(others))
	for _, region := range others {
		w := c.watch(replicaID{log, region})
		c.group.Go(func() {
			if !w.await(ctx, request.Offset) {
				region = ""
			}
			found <- region
		})
	}
	have := map[geo.Region]bool{}
	for open := len(others); open > 0 && len(have) < request.Regions; open-- {
		if region := <-found; region != "" {
			have[region] = true
		}
	}
	var holdings []confirm.Holding
	for _, region := range others {
		holdings = append(holdings, c.watch(replicaID{log, region}).holding(request.Offset, have[region]))
	}
	return holdings
}

// digest returns the digest of the local entry, or "" if it cannot be read.
func (c *confirmer) digest(log geo.CommitLog, offset geo.Offset) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	e, err := c.Entry(ctx, log, offset)
	if err != nil {
		return ""
	}
	sum := new(entry.Hasher).Entry(&e)
	return hex.EncodeToString(sum[:])
}

func (c *confirmer) watch(e replicaID) *endWatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ends[e] == nil {
		c.ends[e] = &endWatch{replicaID: e, confirmer: c, changed: make(chan struct{}), wanted: map[geo.Offset]int{}}
	}
	return c.ends[e]
}
