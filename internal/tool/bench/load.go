package bench

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/internal/tool/lab"
)

const (
	// inFlight limits unacknowledged publishes.
	inFlight = 2000
	// Events are published to topic plus their key, as in an import.
	topic = "orders.created."
	// stallTimeout is the longest wait without progress.
	stallTimeout = 30 * time.Second
	// infoTimeout limits one query for a replica's position.
	infoTimeout = time.Second
)

// producer publishes to one origin.
type producer struct {
	conn   *nats.Conn
	js     jetstream.JetStream
	stream string
	failed chan error
}

// newProducer returns a producer that keeps up to maxPending messages in flight.
func newProducer(url, stream string, maxPending int, options ...nats.Option) (*producer, error) {
	p := &producer{stream: stream, failed: make(chan error, 1)}
	var err error
	if p.conn, err = nats.Connect(url, options...); err != nil {
		return nil, err
	}
	p.js, err = jetstream.New(p.conn, jetstream.WithPublishAsyncMaxPending(maxPending), jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) {
		select {
		case p.failed <- err:
		default: // keep only the first error
		}
	}))
	if err != nil {
		p.conn.Close()
		return nil, err
	}
	return p, nil
}

// publish blocks while the maximum number of messages is in flight.
func (p *producer) publish(subject string, body []byte) error {
	if _, err := p.js.PublishAsync(subject, body, jetstream.WithStallWait(stallTimeout)); err != nil {
		return fmt.Errorf("%s: %w", p.stream, err)
	}
	return nil
}

// publishAll returns when all events are acknowledged.
func (p *producer) publishAll(ctx context.Context, events []event) error {
	for _, e := range events {
		if err := cmp.Or(ctx.Err(), p.publish(e.subject, e.body)); err != nil {
			return err
		}
	}
	return p.settle(ctx)
}

// settle waits until everything is acked.
func (p *producer) settle(ctx context.Context) error {
	late := time.NewTimer(stallTimeout)
	defer late.Stop()
	select {
	case <-p.js.PublishAsyncComplete():
	case <-late.C:
		return fmt.Errorf("%s: no ack for %s", p.stream, stallTimeout)
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-p.failed:
		return fmt.Errorf("%s: %w", p.stream, err)
	default:
		return nil
	}
}

type event struct {
	subject string
	body    []byte
}

// loadEvents loads cfg.Events events in advance, so that reading them is not measured.
func loadEvents(cfg *Config) (all []event, meanBytes float64, err error) {
	var size int
	for e, err := range lab.LoadEvents(cfg.Input, cfg.Events) {
		if err != nil {
			return nil, 0, err
		}
		size += len(e.Body)
		all = append(all, event{topic + client.Token(e.Key), e.Body})
	}
	return all, float64(size) / float64(len(all)), nil
}

// awaitStream waits until a stream, which may not exist yet, reaches last, and returns when it was last seen empty. It
// fails if the stream stalls or is missing any entry.
func awaitStream(ctx context.Context, js jetstream.JetStream, stream string, last uint64, interval time.Duration) (empty time.Time, err error) {
	empty = time.Now()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var state jetstream.StreamState
	for moved := time.Now(); ; {
		before, asked := state.LastSeq, time.Now()
		// A cluster does not respond while a new stream has no leader.
		query, cancel := context.WithTimeout(ctx, infoTimeout)
		if s, err := js.Stream(query, stream); err == nil {
			state = s.CachedInfo().State
		}
		cancel()
		if state.LastSeq == 0 {
			empty = asked
		}
		switch {
		case state.LastSeq >= last:
			return empty, checkComplete(&state, stream, last)
		case state.LastSeq != before:
			moved = time.Now()
		case time.Since(moved) > stallTimeout:
			return time.Time{}, fmt.Errorf("%w: %s has stalled at %d of %d for %s", ErrStuck, stream, before, last, stallTimeout)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return time.Time{}, ctx.Err()
		}
	}
}

func checkComplete(state *jetstream.StreamState, stream string, last uint64) error {
	if state.FirstSeq != 1 || state.LastSeq != last || state.Msgs != last {
		return fmt.Errorf("%w: %s holds %d entries from %d to %d, should hold %d", ErrIncomplete, stream, state.Msgs, state.FirstSeq, state.LastSeq, last)
	}
	return nil
}
