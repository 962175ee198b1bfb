package cursors

import (
	"bytes"
	"encoding/json"
	"iter"
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
)

const (
	// FetchTimeout is how long a relay waits for the reply to a Fetch, which a cursor sends well before that.
	FetchTimeout = 1500 * time.Millisecond
	// WatchTimeout is how long a cursor watches for a relay after a reply.
	WatchTimeout = 20 * time.Second
)

// Feed connects a relay to one cursor. It calls a cursor at this broker directly, and sends requests to any other.
//
// The cursor answers each Fetch with one Batch. If that says that it has no more messages, it then watches for the relay: it sends a
// second, empty Batch as soon as it has one. A relay can therefore wait at all parts of a log without receiving more messages than its
// clients want. The next Fetch, Cancel or Close ends the previous request.
//
// A request is lost if the part's leader changes. The relay repeats it after the announcement at LeaderPrefix, or after a timeout.
type Feed struct {
	service  *Service
	id       uint64
	part     geo.CommitLog
	consumer string
	receive  func(*Batch)
}

// Fetch is a relay's request for the messages that a cursor has now.
type Fetch struct {
	// ID is repeated in the replies.
	ID uint64 `json:"id"`
	// Messages and Bytes limit the batch. Without Messages, the relay only learns whether there are any.
	Messages    int  `json:"messages,omitempty"`
	Bytes       int  `json:"bytes,omitempty"`
	HeadersOnly bool `json:"headers_only,omitempty"`
	// From is the last delivery that the relay has received from a cursor without acknowledgements. Such a cursor continues there, so
	// that a lost batch is sent again.
	From *Position `json:"from,omitempty"`
}

// Position identifies a delivery by its offset and its consumer sequence.
type Position struct {
	Offset   geo.Offset `json:"offset"`
	Sequence uint64     `json:"sequence"`
}

// Batch is a cursor's reply to a Fetch.
type Batch struct {
	ID uint64 `json:"id"`
	// Notice is set for the second reply, which may overtake the first.
	Notice bool `json:"notice,omitempty"`
	// Missing is set if the cursor does not exist.
	Missing bool `json:"missing,omitempty"`
	// More is set if the cursor may have another message. NextSize is its size if it has exceeded Fetch.Bytes.
	More     bool `json:"more,omitempty"`
	NextSize int  `json:"next_size,omitempty"`
	// Backlog counts the undelivered messages after the batch, and Open the unacknowledged ones.
	Backlog uint64 `json:"backlog,omitempty"`
	Open    int    `json:"open,omitempty"`
	// Data has the messages as a pack.
	Data []byte `json:"-"`
}

// Message is a delivery in a Batch, in its canonical form.
type Message struct {
	group.Packed
	jsapi.Delivery
}

// Messages yields the deliveries. They are valid until Release.
func (b *Batch) Messages() iter.Seq[Message] {
	return func(yield func(Message) bool) {
		for rest := b.Data; len(rest) > 0; {
			var m Message
			m.Packed, rest, _ = group.CutPacked(rest) // a cursor has encoded both
			m.Delivery, _ = jsapi.ParseDelivery(m.Reply)
			if !yield(m) {
				return
			}
		}
	}
}

var bufferPool sync.Pool // of *[]byte

func newBuffer() []byte {
	if buffer, ok := bufferPool.Get().(*[]byte); ok {
		return *buffer
	}
	return nil
}

// Release lets another batch use the memory of this one.
func (b *Batch) Release() {
	if cap(b.Data) > 0 {
		bufferPool.Put(new(b.Data[:0]))
	}
	b.Data = nil
}

// NewFeed returns a Feed, which must be closed. receive must not block. It may be called concurrently, and for some time after Close.
func (s *Service) NewFeed(id geo.CommitLog, consumer string, receive func(*Batch)) *Feed {
	f := &Feed{service: s, id: s.lastFeed.Add(1), part: id, consumer: consumer, receive: receive}
	s.feeds.Store(f.id, f)
	return f
}

// Fetch starts a request. It does not block, and returns ErrNoLeader if no broker is known to serve the part.
func (f *Feed) Fetch(request Fetch) error { return f.send(&fetch{Fetch: request}) }

// Cancel ends the request. A reply that is already on its way still arrives.
func (f *Feed) Cancel() {
	_ = f.send(&fetch{Cancel: true}) // otherwise the request has ended with its leader
}

// Close is like Cancel, and releases the Feed.
func (f *Feed) Close() {
	f.Cancel()
	time.AfterFunc(FetchTimeout, func() { f.service.feeds.Delete(f.id) })
}

func (f *Feed) send(request *fetch) error {
	s := f.service
	request.Feed = f.id
	request.Consumer = f.consumer
	if p := s.find(f.part); p != nil {
		request.inbox = s.feedInbox
		request.local = f
		p.intake.addFetch(request)
		return nil
	}
	subject := fetchPrefix + f.part.Stream()
	sender, err := s.cfg.Host.Sender()
	if err != nil || !sender.HasInterest(subject) {
		return ErrNoLeader
	}
	body, _ := json.Marshal(request) // cannot fail: plain data
	sender.Send(subject, "", s.feedInbox, nil, body)
	return nil
}

// batchHeader precedes the description of a batch between brokers, which is JSON in the only line of a header block.
const batchHeader = entry.HeaderStart + "Geomq-Batch: "

// wireBatch is that description.
type wireBatch struct {
	Batch
	Feed uint64 `json:"feed"`
}

// reply sends a batch to its relay.
func (p *leader) reply(r *fetchReply) {
	if feed := r.to.local; feed != nil {
		p.callbacks = append(p.callbacks, func() { feed.receive(&r.Batch) })
		return
	}
	text, _ := json.Marshal(wireBatch{Batch: r.Batch, Feed: r.to.Feed}) // cannot fail: plain data
	p.out.sender.Send(r.to.inbox, "", "", []byte(batchHeader+string(text)+"\r\n\r\n"), r.Data)
	r.Release()
}

// ServeFeeds passes the batches of other brokers to the feeds, until unsubscribe is called or the server stops.
func (s *Service) ServeFeeds() (unsubscribe func(), err error) {
	return s.cfg.Host.Subscribe(s.feedInbox, func(_, _, header, body []byte) {
		var received wireBatch
		if json.Unmarshal(bytes.TrimPrefix(header, []byte(batchHeader)), &received) != nil {
			return
		}
		feed, open := s.feeds.Load(received.Feed)
		if !open { // its messages are redelivered after the ack wait
			return
		}
		if len(body) > 0 {
			received.Data = append(newBuffer(), body...)
		}
		feed.(*Feed).receive(&received.Batch)
	})
}
