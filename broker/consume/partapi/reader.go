package partapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// requestTimeout is below the 5 s after which most clients give up, so that they receive the reason.
	requestTimeout = 4 * time.Second
	// firstAttemptTimeout limits the first request to another broker, which may have stalled and lost its leadership.
	firstAttemptTimeout = time.Second
	// maxHandlers limits the queries of other brokers that are executed at once. A sender repeats one that is dropped.
	maxHandlers = 256
)

// peerSubject returns the subject, in the system account, at which a broker receives queries.
func peerSubject(broker string) string { return fmt.Sprintf("$GEOMQ.PARTS.%x", broker) }

// Leaders finds the leaders of parts without a request.
type Leaders interface {
	// KnownLeader returns the broker that has recently led a part.
	KnownLeader(id geo.CommitLog) (name string, known bool)
}

// Reader queries the leaders of parts. It is safe for concurrent use. If a part does not exist, the error has
// jsapi.CodeStreamNotFound.
type Reader struct {
	api     *jsapi.Client
	leaders Leaders
	stores  part.Stores
	reasons part.Reasons

	memos sync.Map // has a *memo for each geo.CommitLog
}

// NewReader returns a Reader.
func NewReader(api *jsapi.Client, leaders Leaders, stores part.Stores, reasons part.Reasons) *Reader {
	return &Reader{api: api, leaders: leaders, stores: stores, reasons: reasons}
}

// Serve starts to answer the other brokers of a cluster, until the system connection is closed.
func (r *Reader) Serve(broker string) error {
	return rpc.Serve(context.Background(), r.api.System, peerSubject(broker), maxHandlers, func(m *nats.Msg, q query) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		result, err := r.execute(ctx, &q)
		data, _ := json.Marshal(replyOf(result, err)) // cannot fail: plain data
		r.api.Respond(m, data)
	})
}

// reply is the outcome of a query at another broker.
type reply struct {
	Result    result
	NotLeader bool       `json:",omitzero"`
	Damaged   geo.Offset `json:",omitzero"`
	Error     string     `json:",omitzero"`
}

func replyOf(r result, err error) reply {
	damage, isDamage := errors.AsType[*part.DamageError](err)
	switch {
	case err == nil:
		return reply{Result: r}
	case isDamage:
		return reply{Result: r, Damaged: damage.Offset}
	case errors.Is(err, errNoLeader):
		return reply{NotLeader: true}
	}
	return reply{Error: err.Error()}
}

// execute runs a query if this broker leads the part, and otherwise returns errNoLeader.
func (r *Reader) execute(ctx context.Context, q *query) (result, error) {
	if !r.stores.Leads(q.Part) {
		return result{}, errNoLeader
	}
	local, err := r.Local(q.Part)
	if err != nil {
		return result{}, errNoLeader
	}
	res, err := local.execute(ctx, q)
	select {
	case <-local.store.Closed(): // a closed store looks empty
		return result{}, errNoLeader
	default:
		return res, err
	}
}

// ask runs a query at the part's leader.
func (r *Reader) ask(ctx context.Context, q query) (result, error) {
	res, err := r.execute(ctx, &q)
	if !errors.Is(err, errNoLeader) {
		return res, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	leader, known := r.leaders.KnownLeader(q.Part)
	backoff := sys.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	timeout := firstAttemptTimeout
	for {
		if !known {
			if leader, err = r.findLeader(ctx, q.Part); err != nil {
				return result{}, err
			}
		}
		res, err = r.askBroker(ctx, leader, &q, timeout)
		if errors.Is(err, context.DeadlineExceeded) {
			timeout *= 2
		} else if !errors.Is(err, errNoLeader) {
			return res, err
		}
		known = false
		if !sys.Sleep(ctx, backoff.Next()) {
			return result{}, fmt.Errorf("read %s: %w", q.Part, err)
		}
	}
}

// findLeader also distinguishes a part that does not exist from one whose broker is restarting.
func (r *Reader) findLeader(ctx context.Context, id geo.CommitLog) (string, error) {
	info, err := r.api.StreamInfo(ctx, id.Stream())
	if err != nil || info.Cluster == nil {
		return "", err
	}
	return info.Cluster.Leader, nil
}

func (r *Reader) askBroker(ctx context.Context, broker string, q *query, timeout time.Duration) (result, error) {
	if r.api.Standalone {
		return r.execute(ctx, q)
	}
	answer, err := rpc.Call[reply](ctx, r.api.System, peerSubject(broker), q, timeout)
	switch {
	case answer.NotLeader, errors.Is(err, rpc.ErrNoResponder):
		return result{}, errNoLeader
	case answer.Damaged > 0:
		return answer.Result, &part.DamageError{Part: q.Part, Offset: answer.Damaged}
	case answer.Error != "":
		return result{}, fmt.Errorf("read %s at broker %s: %s", q.Part, broker, answer.Error)
	}
	return answer.Result, err
}

// Extent returns the offsets of a part that retention has not removed.
func (r *Reader) Extent(ctx context.Context, id geo.CommitLog) (geo.Range, error) {
	res, err := r.ask(ctx, query{Verb: verbExtent, Part: id})
	return res.Extent, err
}

// State returns a part's state as in a stream info, without its consumers.
func (r *Reader) State(ctx context.Context, id geo.CommitLog, request server.JSApiStreamInfoRequest) (State, error) {
	res, err := r.ask(ctx, query{Verb: verbState, Part: id, Info: request})
	return res.State, err
}

// Count returns the number of matching entries after an offset.
func (r *Reader) Count(ctx context.Context, id geo.CommitLog, topics geo.Topics, after geo.Offset) (uint64, error) {
	res, err := r.ask(ctx, query{Verb: verbCount, Part: id, Search: Search{Topics: topics, After: after}})
	return res.Count, err
}

// OffsetAt returns the first offset that was stored at t or later, or the offset after the extent.
func (r *Reader) OffsetAt(ctx context.Context, id geo.CommitLog, t time.Time) (geo.Offset, error) {
	res, err := r.ask(ctx, query{Verb: verbOffsetAt, Part: id, Time: t})
	return res.Offset, err
}

// Search returns the next page of a search. With a *part.DamageError it returns the page that ends before the damage.
func (r *Reader) Search(ctx context.Context, id geo.CommitLog, s Search) (Page, error) {
	res, err := r.ask(ctx, query{Verb: verbSearch, Part: id, Search: s})
	return res.Page, err
}

// First returns the first entry that a search finds, or nil.
func (r *Reader) First(ctx context.Context, id geo.CommitLog, s Search) (*entry.Entry, error) {
	s.Limit = 1
	for {
		page, err := r.Search(ctx, id, s)
		switch {
		case len(page.Entries) > 0:
			return &page.Entries[0], nil
		case err != nil || page.Complete:
			return nil, err
		case ctx.Err() != nil:
			return nil, fmt.Errorf("search %s after offset %d: %w", id, page.Through, ctx.Err())
		}
		s.After = page.Through
	}
}
