package replication

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/geo/entry"
	"geomq/geo/users"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// maxPending limits the clients that wait for a confirmation.
const maxPending = 10_000

// answerBatch is the number of answers that share a goroutine and a lookup of their log.
const answerBatch = 64

// digestTimeout limits the read of one entry. After it, the rest of the batch is answered without digests.
const digestTimeout = time.Second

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
	// Lookup returns the region's copy of a log.
	Lookup func(context.Context, geo.CommitLog) (EntryReader, error)
	// Team returns the team of the client with a reply subject, or nil if it has all rights.
	Team func(inbox string) *users.Team
	// Topics returns the topics of a configured log.
	Topics func(geo.LogName) []geo.Topic
}

// EntryReader reads single entries of a log.
type EntryReader interface {
	Entry(context.Context, geo.Offset) (entry.Entry, error)
}

// ServeConfirms serves clients' requests for which other regions have replicated a message, until ctx is cancelled. Every node of
// a region runs it, and each request goes to one of them.
func ServeConfirms(ctx context.Context, cfg ConfirmConfig) error {
	c := newConfirmer(ctx, cfg)
	defer c.group.Wait()
	return logs.ReceiveRequests(ctx, cfg.Conn, cfg.Subject, maxPending, func(m *nats.Msg) {
		stream := strings.TrimPrefix(m.Subject, cfg.Subject)
		id, _ := geo.ParseCommitLog(stream) // no team has rights to an invalid name, and handle reports it to other clients
		source, _ := id.Log.CutDelayed()    // a delayed message is acknowledged in the log of pending messages
		switch team := cfg.Team(m.Reply); {
		case team.Reads(id.Log):
			c.handle(stream, m.Data, func(answer confirm.Answer) { respond(m, answer) })
		case team.PublishesTo(cfg.Topics(source)):
			c.handle(stream, m.Data, func(answer confirm.Answer) { respond(m, forProducer(answer)) })
		default:
			// A region that lacks the log does not know its topics, so another region may decide differently.
			respond(m, confirm.Answer{
				Error:    fmt.Sprintf("team %s may neither read nor publish to %s in %s; see its rights in the users file", team.Name, stream, cfg.Region),
				Mistaken: len(cfg.Topics(source)) > 0,
			})
		}
	})
}

// forProducer returns the answer for a client that may publish to the log but not read it. Such a client needs to know
// which regions have its message. A digest would let it test guesses about the messages of others.
func forProducer(answer confirm.Answer) confirm.Answer {
	answer.Digest = ""
	answer.Regions = slices.Clone(answer.Regions)
	for i := range answer.Regions {
		answer.Regions[i].End = 0
	}
	return answer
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

	pending atomic.Int32

	mu   sync.Mutex // guards ends
	ends map[geo.CommitLog]*endWatch
}

func newConfirmer(closing context.Context, cfg ConfirmConfig) *confirmer {
	return &confirmer{ConfirmConfig: cfg, closing: closing, ends: map[geo.CommitLog]*endWatch{}}
}

// handle starts a request without blocking. reply is called once.
func (c *confirmer) handle(stream string, data []byte, reply func(confirm.Answer)) {
	request, timeout, err := confirm.ParseRequest(data)
	if err != nil {
		reply(confirm.Answer{Error: err.Error(), Mistaken: true})
		return
	}
	answer := confirm.Answer{Log: stream, Offset: request.Offset}
	id, err := geo.ParseCommitLog(stream)
	all, ok := c.Regions(id)
	var others []confirm.Holding
	for _, region := range all {
		if region != id.Origin {
			others = append(others, confirm.Holding{Region: region})
		}
	}
	switch {
	case err != nil || !ok || id.Control():
		answer.Error = fmt.Sprintf("region %s has no log %s", c.Region, stream)
	case request.Regions > len(others):
		answer.Error = fmt.Sprintf("%s is in %d regions besides its origin, so %d cannot confirm a message", stream, len(others), request.Regions)
		answer.Mistaken = true
	case c.pending.Load() >= maxPending:
		answer.Error = fmt.Sprintf("%d clients are already waiting for confirmations: retry later", maxPending)
	default:
		c.pending.Add(1)
		answer.Regions = others
		c.watch(id).add(&waiter{answer: answer, wanted: request.Regions, reply: reply}, timeout)
		return
	}
	reply(answer)
}

// answerAll replies to requests, with the digest of each local entry that can be read.
func (c *confirmer) answerAll(id geo.CommitLog, batch []*waiter) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stalled := time.AfterFunc(digestTimeout, cancel)
	defer stalled.Stop()
	log, lookupErr := c.Lookup(ctx, id)
	var hasher entry.Hasher
	for _, w := range batch {
		stalled.Reset(digestTimeout)
		if lookupErr == nil {
			if e, err := log.Entry(ctx, w.answer.Offset); err == nil {
				sum := hasher.Entry(&e)
				w.answer.Digest = hex.EncodeToString(sum[:])
			}
		}
		c.pending.Add(-1)
		w.reply(w.answer)
	}
}

func (c *confirmer) watch(id geo.CommitLog) *endWatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ends[id] == nil {
		c.ends[id] = &endWatch{log: id, confirmer: c, replicas: map[geo.Region]*replicaEnd{}, waiting: map[*waiter]bool{}}
	}
	return c.ends[id]
}
