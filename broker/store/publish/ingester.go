package publish

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/wire"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/batch"
)

const (
	defaultPartLimit  = 32 << 20
	defaultShardLimit = 128 << 20
	// maxWait limits the wait for a reservation. RocketMQ's producers time out after 3 s, and those of NATS after 5 s.
	maxWait = 2 * time.Second
	// sampleInterval is the minimum time between two samples of a part's latency.
	sampleInterval = 10 * time.Millisecond
)

// Config configures an Ingester.
type Config struct {
	// Domain is the server's JetStream domain, which acknowledgements name.
	Domain string
	// OwnInbox begins the reply subjects of geomq's own publishes, to which a Checker, a Confirmer and Part.Latency do not apply.
	// geomq restores a log before links may read it, so nothing could confirm those messages.
	OwnInbox string
	// Clustered selects the replies of a cluster where they differ from those of a standalone server.
	Clustered bool
	// PartLimit and ShardLimit are the numbers of uncommitted bytes at which publishes are refused. They default to 32 and
	// 128 MiB. PartLimit also applies to the shard's unsent replies.
	PartLimit, ShardLimit int
}

// Ingester decides on the publishes to a shard's parts for one term of leadership. It is safe for concurrent use, and its methods
// must be called without the Writer's lock.
type Ingester struct {
	cfg     Config
	w       *shard.Writer
	replies replyQueue

	// The Writer's lock guards the fields below.
	parts        map[geo.CommitLog]*part
	blocked      []*part // the parts that may have waiting requests, in a deterministic order
	waitingBytes int
	fast         fastBatches
	dropped      uint64
	// The current request, message and reply are fields, so that they are not allocated.
	request request
	attempt attempt
	body    []byte
}

// request is a message from a producer, or a share of a batch.
type request struct {
	wire.Msg
	share   []batch.Message // the messages of a share, whose Msg has only a reply subject until it is cloned
	arrived time.Time
	own     bool // see Config.OwnInbox
}

func (r *request) messages() int { return max(len(r.share), 1) }

func (r *request) size() int {
	return overhead + len(r.Subject) + len(r.Reply) + len(r.Header) + len(r.Body)
}

// clone returns a request that shares no memory with r.
func (r *request) clone() *request {
	c := &request{Msg: *r.Msg.Clone(), arrived: r.arrived, own: r.own}
	if r.share != nil {
		c.Body = batch.AppendMessages(nil, r.share)
		c.share, _ = batch.DecodeMessages(nil, c.Body) // it has just been encoded
	}
	return c
}

// NewIngester returns an Ingester without parts.
func NewIngester(w *shard.Writer, sender Sender, cfg Config) *Ingester {
	cfg.PartLimit = cmp.Or(cfg.PartLimit, defaultPartLimit)
	cfg.ShardLimit = cmp.Or(cfg.ShardLimit, defaultShardLimit)
	return &Ingester{cfg: cfg, w: w, replies: replyQueue{w: w, sender: sender}, parts: map[geo.CommitLog]*part{}, fast: fastBatches{}}
}

// SetPart adds or changes a part. If it has no topics, it is removed.
func (in *Ingester) SetPart(cfg Part) {
	in.w.Lock()
	defer in.w.Unlock()
	p := in.parts[cfg.ID]
	if p == nil {
		p = &part{stream: cfg.ID.Stream()}
		p.ackPrefix = appendAckPrefix(nil, p.stream, in.cfg.Domain)
		in.parts[cfg.ID] = p
	}
	p.Part = &cfg
	if len(cfg.Topics) == 0 {
		delete(in.parts, cfg.ID)
	}
}

// Publish handles a message with the subject to which its producer has published. It neither keeps m nor waits for a commit.
func (in *Ingester) Publish(id geo.CommitLog, m *wire.Msg, now time.Time) {
	own := in.cfg.OwnInbox != "" && bytes.HasPrefix(m.Reply, []byte(in.cfg.OwnInbox))
	in.receive(id, request{Msg: *m, arrived: now, own: own})
}

// PublishShare is like Publish for messages that a Splitter has checked and routed to this part. Their reply is that of package batch.
func (in *Ingester) PublishShare(id geo.CommitLog, reply []byte, share []batch.Message, now time.Time) {
	in.receive(id, request{Msg: wire.Msg{Reply: reply}, share: share, arrived: now})
}

func (in *Ingester) receive(id geo.CommitLog, received request) {
	in.w.Lock()
	defer in.w.Unlock()
	in.request = received
	r := &in.request
	if in.w.Err() != nil {
		return // even a refusal could be wrong, because the next leader may have received the message too
	}
	if len(r.Reply) > 0 && in.replies.bytes.Load() >= int64(in.cfg.PartLimit) {
		in.dropped++
		return
	}
	p := in.parts[id]
	if p == nil {
		p = &part{Part: &Part{ID: id}}
	}
	in.resume(p, r.arrived)

	tail := in.openTail(p)
	switch {
	case tail == nil:
		in.reply(p, r, statusNoResponders, nil, 0)
	case tail.Queued()+p.waitingBytes >= in.cfg.PartLimit || in.w.Queued()+in.waitingBytes >= in.cfg.ShardLimit:
		// The request's own size is not counted, or small messages would overtake the large ones that were refused.
		in.refuseOverload(p, r)
	case len(p.waiting) > 0 || !isReserved(p, tail, r):
		in.wait(p, r.clone())
	default:
		in.process(p, tail, r, r.arrived)
	}
}

// openTail returns nil unless the part accepts producers.
func (in *Ingester) openTail(p *part) *shard.Tail {
	tail := in.w.Tail(p.ID)
	if tail == nil || !tail.Open() || len(p.Topics) == 0 {
		return nil
	}
	return tail
}

func isReserved(p *part, tail *shard.Tail, r *request) bool {
	return p.Reservation == nil || p.Reservation.Covers(tail.Next()+geo.Offset(r.messages())-1)
}

func (in *Ingester) refuseOverload(p *part, r *request) {
	if len(r.Reply) == 0 {
		in.dropped++
		return
	}
	in.body = appendError(in.body[:0], p.stream, server.NewJSStreamTooManyRequestsError())
	in.reply(p, r, statusTooManyRequests, in.body, 0)
}

func (in *Ingester) wait(p *part, r *request) {
	if !slices.Contains(in.blocked, p) {
		in.blocked = append(in.blocked, p)
	}
	p.waiting = append(p.waiting, r)
	p.waitingBytes += r.size()
	in.waitingBytes += r.size()
}

// resume handles a part's waiting requests in order, as far as its reservation allows. If one has waited too long, all later
// ones are refused with it, so that none overtakes it.
func (in *Ingester) resume(p *part, now time.Time) {
	expired := false
	for len(p.waiting) > 0 {
		r := p.waiting[0]
		tail := in.openTail(p)
		switch {
		case tail == nil:
			in.reply(p, r, statusNoResponders, nil, 0)
		case !expired && isReserved(p, tail, r):
			in.process(p, tail, r, now)
		case expired || now.Sub(r.arrived) >= maxWait:
			expired = true
			in.refuseOverload(p, r)
		default:
			return
		}
		p.waiting[0] = nil
		p.waiting = p.waiting[1:]
		p.waitingBytes -= r.size()
		in.waitingBytes -= r.size()
	}
}

// process decides on a request that has been admitted.
func (in *Ingester) process(p *part, tail *shard.Tail, r *request, now time.Time) {
	a := &in.attempt
	a.begin(p, tail, now)
	a.diskFull = in.w.Full()
	a.checked = p.Checker != nil && !r.own
	// A producer that expects no reply would not learn of a refusal.
	if p.Confirmer != nil && len(r.Reply) > 0 && !r.own && p.Confirmer.Enabled() {
		a.refusal = p.Confirmer.Refusal(r.messages())
	}
	if r.share != nil {
		in.processShare(a, r)
		return
	}
	a.setMessage(r.Subject, r.Header, r.Body)
	if subject := fastReplySubject(r.Reply, r.Header); subject != nil {
		in.processFast(a, r, subject)
		return
	}

	offset, err := a.store(in.checks())
	switch {
	case len(r.Reply) == 0:
		return
	case err != nil && err != errDuplicate:
		in.replyError(a, r, err)
		return
	case a.stream == p.stream:
		in.body = append(in.body[:0], p.ackPrefix...)
	default:
		in.body = appendAckPrefix(in.body[:0], a.stream, in.cfg.Domain)
	}
	in.body = appendOffset(in.body, offset, err == errDuplicate)
	in.body = append(in.body, '}')
	in.reply(p, r, nil, in.body, offset)
}

func (in *Ingester) checks() []check {
	if in.cfg.Clustered {
		return clusterChecks
	}
	return singleChecks
}

// processShare stores the messages of a share. Backpressure, the reservation and the Confirmer have been consulted once for all
// of them, so none can overtake an earlier one that has to be retried.
func (in *Ingester) processShare(a *attempt, r *request) {
	results := make([]batch.Result, len(r.share))
	var highest geo.Offset
	for i, m := range r.share {
		if !a.part.Topics.Matches(string(m.Subject)) { // the Splitter's broker has an outdated configuration
			results[i] = noResponders
			continue
		}
		a.setMessage(m.Subject, m.Header, m.Body)
		offset, err := a.store(in.checks())
		results[i] = resultOf(a.stream, offset, err)
		highest = max(highest, offset)
	}
	in.body = batch.AppendResults(in.body[:0], results)
	in.reply(a.part, r, nil, in.body, highest)
}

func (in *Ingester) replyError(a *attempt, r *request, err *server.ApiError) {
	in.body = appendError(in.body[:0], a.stream, err)
	in.reply(a.part, r, nil, in.body, 0)
}

// reply queues a reply until everything that has been decided so far is committed. acknowledged is the highest offset that it
// reports as stored, or 0.
func (in *Ingester) reply(p *part, r *request, header, body []byte, acknowledged geo.Offset) {
	if len(r.Reply) == 0 {
		return
	}
	q := queuedReply{header: header, part: p.Part, messages: r.messages()}
	if !r.own {
		q.acknowledged = acknowledged
	}
	if !r.own && p.Latency != nil && r.arrived.Sub(p.lastSample) >= sampleInterval {
		p.lastSample = r.arrived
		q.arrived = r.arrived
	}
	in.replies.add(q, r.Reply, body)
}

// Flush sends the replies whose batches are committed. Call it after Sender.Notify, on one goroutine at a time.
func (in *Ingester) Flush() { in.replies.flush() }

// Tick retries the requests that wait for a reservation, and applies the timeouts. Call it several times a second. It returns the
// Writer's error, after which waiting requests get no reply.
func (in *Ingester) Tick(now time.Time) error {
	in.w.Lock()
	defer in.w.Unlock()
	if err := in.w.Err(); err != nil {
		return err
	}
	for _, p := range in.blocked {
		in.resume(p, now)
	}
	in.blocked = slices.DeleteFunc(in.blocked, func(p *part) bool { return len(p.waiting) == 0 })
	in.fast.expire(now)
	return nil
}

// Idle reports whether every request has been answered that ever will be.
func (in *Ingester) Idle() bool {
	in.w.Lock()
	defer in.w.Unlock()
	if in.waitingBytes > 0 && in.w.Err() == nil {
		return false
	}
	// In this order, because a reply is counted as held before it stops being counted as queued.
	return in.replies.bytes.Load() == 0 && in.replies.held.Load() == 0
}

// Dropped returns the number of requests that were discarded under overload without a reply.
func (in *Ingester) Dropped() uint64 {
	in.w.Lock()
	defer in.w.Unlock()
	return in.dropped
}
