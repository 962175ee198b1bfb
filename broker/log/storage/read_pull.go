package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/jsstore"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
)

const (
	// pulls is the number of requests that share a Reader's window. The others keep the server busy while the caller
	// processes one.
	pulls = 4
	// heartbeat is the interval of the server's idle heartbeats.
	heartbeat = 5 * time.Second
	// maxMissed is the number of heartbeats that may be missed.
	maxMissed = 2
	// pullExpires is how long an idle request waits before it is renewed.
	pullExpires = 2 * time.Minute
	// noRespondersDelay and maxNoResponders control retries while this broker has not yet learned of a consumer that
	// another one leads.
	noRespondersDelay = 20 * time.Millisecond
	maxNoResponders   = 100 * pulls
)

// pull is one of a Reader's pull requests. It is guarded by the Reader's lock.
type pull struct {
	reader *Reader
	inbox  string
	open   bool
	left   int // bytes that the server may still send for it
}

// Codes of status messages.
const (
	statusHeartbeat    = 100
	statusTimeout      = 408
	statusConflict     = 409
	statusNoResponders = 503
)

// Descriptions of statusConflict that only end the request.
const (
	requestFull = "Message Size Exceeds MaxBytes"
	requestDone = "Batch Completed"
)

// handle is called on the connection's read goroutine for each message to the request's inbox.
func (p *pull) handle(m *wire.Msg) {
	r := p.reader
	r.mu.Lock()
	defer r.mu.Unlock()
	r.received++
	if r.err != nil {
		return
	}
	if len(m.Reply) == 0 {
		p.status(m)
		return
	}
	p.message(m)
}

// FillerPrefix starts the subject of a filler.
const FillerPrefix = jsstore.FillerPrefix

var fillerSubject = []byte(FillerPrefix)

// message buffers an entry and skips fillers. The caller must hold the Reader's lock.
func (p *pull) message(m *wire.Msg) {
	r := p.reader
	d, ok := jsapi.ParseDelivery(m.Reply)
	if !ok {
		r.fail(fmt.Errorf("%w: invalid ack subject %q", ErrReader, m.Reply))
		return
	}
	if d.Consumer != r.consumerSeq+1 || d.Stream <= r.streamSeq {
		r.fail(fmt.Errorf("%w: delivery %d of offset %d followed delivery %d of offset %d",
			ErrReadGap, d.Consumer, d.Stream, r.consumerSeq, r.streamSeq))
		return
	}
	r.consumerSeq, r.streamSeq = d.Consumer, d.Stream
	size := len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Body)
	p.left -= size
	if p.left <= 0 {
		p.open, p.left = false, 0
	}
	r.pending = d.Pending
	if !bytes.HasPrefix(m.Subject, fillerSubject) {
		r.add(d, m, size)
	}
	if !p.open {
		r.renew()
	}
}

// status handles a status message. The caller must hold the Reader's lock.
func (p *pull) status(m *wire.Msg) {
	r := p.reader
	code, description := m.Status()
	switch {
	case code == statusHeartbeat:
		return
	case code == statusConflict && description == requestFull && p.left == r.quota:
		// Not even one message fitted, so it was stored under a larger max_payload.
		r.quota *= 2
	case code == statusNoResponders && r.consumerSeq == 0 && r.noResponders < maxNoResponders:
		r.noResponders++
		p.open, p.left = false, 0
		time.AfterFunc(noRespondersDelay, r.lockAndRenew)
		return
	case code == statusTimeout, code == statusConflict && (description == requestFull || description == requestDone):
	default:
		r.fail(fmt.Errorf("%w: the server reported %d %s", ErrReader, code, description))
		return
	}
	p.open, p.left = false, 0
	r.renew()
}

// onLeaderElected renews the requests if the consumer has moved to another broker with its queue, which silently drops
// them.
func (r *Reader) onLeaderElected(m *wire.Msg) {
	var now server.JSConsumerLeaderElectedAdvisory
	if json.Unmarshal(m.Body, &now) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Leader == r.broker {
		return
	}
	r.broker = now.Leader
	for i := range r.pulls {
		r.pulls[i].open, r.pulls[i].left = false, 0
	}
	r.renew()
}

func (r *Reader) lockAndRenew() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.renew()
}

// renew renews requests as far as the window allows. The caller must hold r.mu.
func (r *Reader) renew() {
	for i := range r.pulls {
		p := &r.pulls[i]
		if r.err != nil || p.open {
			continue
		}
		inFlight := r.buffered
		for j := range r.pulls {
			inFlight += r.pulls[j].left
		}
		if inFlight > 0 && inFlight+r.quota > r.window {
			return
		}
		p.open, p.left = true, r.quota
		if err := r.conn.Publish(r.next, p.inbox, nil, r.request()); err != nil {
			r.fail(fmt.Errorf("%w: %w", ErrReader, err))
		}
	}
}

func (r *Reader) request() []byte {
	// The byte limit must be reached before the count, at which the server sends no status. Every ack subject is longer
	// than 32 bytes.
	b := append(make([]byte, 0, 128), `{"batch":`...)
	b = strconv.AppendInt(b, int64(r.quota/32+1), 10)
	b = append(b, `,"max_bytes":`...)
	b = strconv.AppendInt(b, int64(r.quota), 10)
	b = append(b, `,"expires":`...)
	b = strconv.AppendInt(b, int64(pullExpires), 10)
	b = append(b, `,"idle_heartbeat":`...)
	b = strconv.AppendInt(b, int64(heartbeat), 10)
	return append(b, '}')
}
