package virtual

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/geo/group"
)

// recordingSender describes each message by its inbox and the sizes of the bodies in it.
type recordingSender struct {
	Sender
	left    string // an inbox whose subscriber leaves after the first lookup
	lookups int
	sent    []string
}

func (r *recordingSender) HasInterest(inbox string) bool {
	r.lookups++
	return inbox != r.left || r.lookups == 1
}

func (r *recordingSender) Send(inbox, _, reply string, _, body []byte) {
	if _, isPack := group.ParsePackReply(reply); !isPack {
		r.sent = append(r.sent, fmt.Sprint(inbox, " ", len(body)))
		return
	}
	var sizes []int
	for len(body) > 0 {
		var packed group.Packed
		packed, body, _ = group.CutPacked(body)
		sizes = append(sizes, len(packed.Body))
	}
	r.sent = append(r.sent, fmt.Sprint(inbox, " ", sizes))
}

// packingSession is a session with one source.
type packingSession struct {
	*session
	sender *recordingSender
}

func newPackingSession(g *group.Definition) packingSession {
	sender := &recordingSender{}
	s := &session{relay: &relay{maxPayload: 1 << 20, peers: &peers{}}, sender: sender, group: g, resolved: true}
	s.cfg.AckPolicy = server.AckExplicit
	s.sources = []*source{{feed: &recordingFeed{}, ready: true}}
	return packingSession{s, sender}
}

func (s packingSession) request(inbox, body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(s.waiting, parsePull(inbox, []byte(body), time.Now()))
	s.advance()
}

func (s packingSession) arrive(sizes ...int) {
	b := &cursors.Batch{ID: s.lastCall().id}
	for _, size := range sizes {
		m := group.Packed{Subject: []byte("orders"), Reply: []byte("$JS.ACK.s.c.1.1.1.1.9"), Body: make([]byte, size)}
		b.Data = m.Append(b.Data)
	}
	s.receive(s.sources[0], b)
}

func (s packingSession) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(s.sender.sent, want) {
		t.Errorf("sent %q, want %q", s.sender.sent, want)
	}
}

func TestSessionPacksDeliveries(t *testing.T) {
	const packed = `{"batch":5,"geomq_packed":true}`
	for name, test := range map[string]struct {
		group   group.Definition
		request string
		sizes   []int
		want    []string
	}{
		"incomplete batch": {request: packed, sizes: []int{1, 2}, want: []string{"a [1 2]"}},
		"batch size":       {request: packed, sizes: []int{1, 2, 3, 4, 5, 6}, want: []string{"a [1 2 3 4 5]"}},
		"full pack":        {request: packed, sizes: []int{1, 40_000, 30_000}, want: []string{"a [1 40000]", "a [30000]"}},
		"large message":    {request: packed, sizes: []int{1, 70_000, 3}, want: []string{"a [1]", "a 70000", "a [3]"}},
		"not requested":    {request: `{"batch":5}`, sizes: []int{1, 2}, want: []string{"a 1", "a 2"}},
		"ordered group":    {group: group.Definition{Ordered: true}, request: packed, sizes: []int{1, 2}, want: []string{"a 1", "a 2"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newPackingSession(&test.group)
				s.request("a", test.request)
				s.arrive(test.sizes...)
				s.expect(t, test.want...)
			})
		})
	}
}

func TestPackOfAClientThatHasLeftGoesToTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPackingSession(&group.Definition{})
		s.request("a", `{"batch":5,"geomq_packed":true}`)
		s.sender.left = "a"
		s.arrive(1, 2)
		s.expect(t)
		s.request("b", `{"batch":5}`)
		s.expect(t, "b 1", "b 2")
	})
}
