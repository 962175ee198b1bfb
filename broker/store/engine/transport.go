package engine

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"geomq/broker/server/wire"
	"geomq/broker/store/shard"
	"geomq/internal/sys"
)

// Messages between brokers use the system account, which no client can reach. The brokers' names are in hexadecimal.
//
//	geomq.store.1.TO.FROM.LANE     a message, or a fragment of one
//	geomq.store.1.ack.RANDOM.SENT  the empty reply to some of them, which acknowledges SENT bytes
//
// A fragment has a header with its message's ID, its offset, and the message's size.
const (
	subjectPrefix  = "geomq.store.1."
	fragmentHeader = "NATS/1.0\r\nFragment: %d %d %d\r\n\r\n"

	maxFragmentBytes = 512 << 10
	// fragmentOverhead bounds what a fragment needs beside its subject and its data.
	fragmentOverhead = 256
	// windowBytes limits what has been sent to a peer and is not acknowledged. The server queues all lanes of a route together, so a
	// heartbeat waits for this much. The rest of a backlog waits here, where the lanes take turns.
	windowBytes = 2 << 20
	ackBytes    = windowBytes / 4
	// stallTimeout is the time after which a full window counts as lost.
	stallTimeout = time.Second
	// maxLaneBytes is the size of a lane's queue at which further messages are dropped. It exceeds what Raft has in flight.
	maxLaneBytes = 32 << 20
	// maxMessageBytes fits the largest request as JSON.
	maxMessageBytes = 256 << 20

	// connTimeout is long because the server is in the same process, so a dead connection is always closed.
	connTimeout = 10 * time.Minute
	redialDelay = 100 * time.Millisecond
)

// transport carries messages between the brokers of a region. Those of one lane arrive in order, and any may be lost.
type transport struct {
	tasks  *taskGroup
	broker string
	config func() wire.Config
	// receive is called on one goroutine. It must not block, and must not keep data.
	receive func(from, lane string, data []byte)

	mu    sync.Mutex
	peers map[string]*peer
}

func newTransport(tasks *taskGroup, broker string, config func() wire.Config, receive func(from, lane string, data []byte)) *transport {
	return &transport{tasks: tasks, broker: broker, config: config, receive: receive, peers: map[string]*peer{}}
}

// send takes over data, and reports false if it has dropped it. It never blocks.
func (t *transport) send(broker, lane string, data []byte) bool {
	t.mu.Lock()
	p := t.peers[broker]
	if p == nil {
		// The server slows down a connection that sends to a stalled route, so each peer has its own.
		p = &peer{prefix: t.prefixTo(broker), lanes: map[string]*sendQueue{}}
		t.peers[broker] = p
		t.tasks.start(func(ctx context.Context) {
			t.stayConnected(ctx, sys.Task{Name: "send to a broker", Peer: broker}, p.serve)
		})
	}
	t.mu.Unlock()
	return p.send(lane, data)
}

// prefixTo returns what precedes the lane in the subjects of this broker's messages to another one.
func (t *transport) prefixTo(broker string) string {
	return subjectPrefix + hex.EncodeToString([]byte(broker)) + "." + hex.EncodeToString([]byte(t.broker)) + "."
}

// stayConnected calls serve with a new connection whenever it has returned, until ctx is cancelled.
func (t *transport) stayConnected(ctx context.Context, task sys.Task, serve func(context.Context, *wire.Conn) error) {
	for ok := true; ok; ok = sys.Sleep(ctx, redialDelay) {
		cfg := t.config()
		cfg.Name = "geomq: " + task.Name
		cfg.PingInterval = connTimeout
		cfg.WriteTimeout = connTimeout
		cfg.WriteBuffer = 2 * windowBytes // so Publish never blocks
		cfg.ReadBuffer = 2 * maxFragmentBytes
		conn, err := wire.Dial(ctx, cfg)
		if err == nil {
			disconnected := task.Connected(ctx)
			err = serve(ctx, conn)
			disconnected()
			_ = conn.Close() // messages may be lost
		}
		task.Report(ctx, err)
	}
}

// listen receives messages until ctx is cancelled.
func (t *transport) listen(ctx context.Context) {
	prefix := fmt.Sprintf("%s%x.", subjectPrefix, t.broker)
	t.stayConnected(ctx, sys.Task{Name: "receive from other brokers"}, func(ctx context.Context, conn *wire.Conn) error {
		lanes := map[string]*reassembly{}
		_, err := conn.Subscribe(prefix+"*.*", func(m *wire.Msg) {
			r := lanes[string(m.Subject)]
			if r == nil {
				encoded, lane, _ := strings.Cut(strings.TrimPrefix(string(m.Subject), prefix), ".")
				from, _ := hex.DecodeString(encoded) // no member has an invalid name
				r = &reassembly{from: string(from), lane: lane}
				lanes[string(m.Subject)] = r
			}
			if data, complete := r.add(m.Header, m.Body); complete {
				t.receive(r.from, r.lane, data)
			}
			if len(m.Reply) > 0 {
				_ = conn.PublishParts(wire.Pub{Subject: m.Reply}) // it fails only with the connection
			}
		})
		if err != nil {
			return err
		}
		select {
		case <-conn.Done():
			return conn.Err()
		case <-ctx.Done():
			return nil
		}
	})
}

// reassembly collects the fragments of one lane of one peer.
type reassembly struct {
	from, lane string
	id         uint64
	data       []byte
}

// add returns a message once it is complete. It drops one of which a fragment is missing.
func (r *reassembly) add(header, body []byte) (data []byte, complete bool) {
	if len(header) == 0 {
		r.data = nil
		return body, true
	}
	var id, offset, size uint64
	_, err := fmt.Sscanf(string(header), fragmentHeader, &id, &offset, &size)
	isValid := err == nil && size <= maxMessageBytes && offset+uint64(len(body)) <= size
	switch {
	case isValid && offset == 0:
		r.id = id
		r.data = append(make([]byte, 0, size), body...)
	case isValid && id == r.id && offset == uint64(len(r.data)):
		r.data = append(r.data, body...)
	default:
		r.data = nil
		return nil, false
	}
	if uint64(len(r.data)) < size {
		return nil, false
	}
	data = r.data
	r.data = nil
	return data, true
}

// peer sends to one broker. The caller of send writes to the connection, and the handler of acknowledgements does so for a backlog.
type peer struct {
	prefix string

	mu    sync.Mutex
	lanes map[string]*sendQueue
	// turns has the lanes with messages, in the order in which each sends its next fragment.
	turns []*sendQueue
	conn  *wire.Conn // nil while there is none
	inbox string
	// sent counts bytes. An acknowledgement has been asked for at asked, and has arrived for acknowledged.
	sent, asked, acknowledged int64
}

// sendQueue has the waiting messages of a lane.
type sendQueue struct {
	subject  string
	messages [][]byte
	bytes    int
	// offset is how much of the first message has been sent, and id identifies its fragments.
	offset int
	id     uint64
}

func (p *peer) send(lane string, data []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.lanes[lane]
	if q == nil {
		q = &sendQueue{subject: p.prefix + lane}
		p.lanes[lane] = q
	}
	if q.bytes >= maxLaneBytes || len(data) > maxMessageBytes {
		return false
	}
	if len(q.messages) == 0 {
		p.turns = append(p.turns, q)
	}
	q.messages = append(q.messages, data)
	q.bytes += len(data) + fragmentOverhead
	p.flush()
	return true
}

// flush sends as much as the window allows. The caller holds p.mu.
func (p *peer) flush() {
	for p.conn != nil && len(p.turns) > 0 && p.sent-p.acknowledged < windowBytes {
		q := p.turns[0]
		p.turns = slices.Delete(p.turns, 0, 1)
		header, body := q.nextFragment(int(min(maxFragmentBytes, p.conn.MaxPayload()-fragmentOverhead)))
		if len(q.messages) > 0 {
			p.turns = append(p.turns, q)
		}
		p.sent += int64(len(q.subject) + len(body) + fragmentOverhead)
		reply := ""
		if p.sent-p.asked >= ackBytes {
			p.asked = p.sent
			reply = p.inbox + strconv.FormatInt(p.sent, 10)
		}
		_ = p.conn.Publish(q.subject, reply, header, body) // it fails only with the connection
	}
}

func (q *sendQueue) nextFragment(limit int) (header, body []byte) {
	data := q.messages[0]
	body = data[q.offset:min(q.offset+limit, len(data))]
	if len(body) < len(data) {
		if q.offset == 0 {
			q.id = shard.NewID()
		}
		header = fmt.Appendf(nil, fragmentHeader, q.id, q.offset, len(data))
	}
	q.offset += len(body)
	if q.offset == len(data) {
		q.messages[0] = nil
		q.messages = q.messages[1:]
		q.bytes -= len(data) + fragmentOverhead
		q.offset = 0
	}
	return header, body
}

// serve sends on a connection until it fails, or ctx is cancelled.
func (p *peer) serve(ctx context.Context, conn *wire.Conn) error {
	if conn.MaxPayload() < 2*fragmentOverhead {
		return fmt.Errorf("the server's max_payload of %d bytes is too small", conn.MaxPayload())
	}
	// If the peer is down, "no responders" acknowledges at once.
	inbox := subjectPrefix + "ack." + rand.Text() + "."
	_, err := conn.Subscribe(inbox+"*", func(m *wire.Msg) {
		if sent, err := strconv.ParseInt(string(bytes.TrimPrefix(m.Subject, []byte(inbox))), 10, 64); err == nil {
			p.acknowledge(sent)
		}
	})
	if err != nil {
		return err
	}
	p.attach(conn, inbox)
	defer p.attach(nil, "")

	ticker := time.NewTicker(stallTimeout)
	defer ticker.Stop()
	for previous := int64(-1); ; {
		select {
		case <-ticker.C:
		case <-conn.Done():
			return conn.Err()
		case <-ctx.Done():
			return nil
		}
		sent, acknowledged := p.progress()
		if acknowledged == previous && sent-acknowledged >= windowBytes {
			if err := conn.Ping(ctx); err != nil { // the connection's buffer must have room for the next window
				return err
			}
			p.acknowledge(sent)
		}
		previous = acknowledged
	}
}

func (p *peer) attach(conn *wire.Conn, inbox string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conn = conn
	p.inbox = inbox
	p.acknowledged = p.sent
	p.flush()
}

func (p *peer) acknowledge(sent int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acknowledged = max(p.acknowledged, min(sent, p.sent))
	p.flush()
}

func (p *peer) progress() (sent, acknowledged int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent, p.acknowledged
}
