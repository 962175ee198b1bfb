package private

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

// fastMessage returns a message of a fast-ingest batch that asks for progress after each message.
func fastMessage(number, operation int, id string) *nats.Msg {
	reply := fmt.Sprintf("reply.batch.1.%s.%d.%d%s", server.FastBatchGapFail, number, operation, server.FastBatchSuffix)
	return &nats.Msg{Subject: "events.a", Reply: reply, Header: nats.Header{nats.MsgIdHdr: {id}}}
}

func atomicMessage(number string, commit bool) *nats.Msg {
	m := &nats.Msg{Subject: "events.a", Reply: "reply.atomic", Header: nats.Header{server.JSBatchId: {"batch"}, server.JSBatchSeq: {number}}}
	if commit {
		m.Header.Set(server.JSBatchCommit, "1")
	}
	return m
}

func TestTapHoldsAcknowledgementsOfBatches(t *testing.T) {
	const opened = `{"type":"ack","seq":0,"msgs":1}`
	start := fastMessage(1, server.FastBatchOpStart, "a")
	for name, c := range map[string]struct {
		messages []*nats.Msg
		refuse   bool
		held     []geo.Offset
		sent     []string // the beginnings of the replies that are not held
	}{
		"fast": {
			messages: []*nats.Msg{start, fastMessage(2, server.FastBatchOpAppend, "b"), fastMessage(3, server.FastBatchOpCommit, "c")},
			held:     []geo.Offset{2, 3, 4}, sent: []string{opened},
		},
		"ping": {
			messages: []*nats.Msg{start, fastMessage(1, server.FastBatchOpPing, "")},
			held:     []geo.Offset{2, 2}, sent: []string{opened},
		},
		"only duplicates": {
			messages: []*nats.Msg{fastMessage(1, server.FastBatchOpStart, "earlier"), fastMessage(2, server.FastBatchOpCommitEob, "")},
			held:     []geo.Offset{1, 1}, sent: []string{opened},
		},
		"refused": {
			messages: []*nats.Msg{start}, refuse: true,
			sent: []string{opened, `{"error":{"code":503,"err_code":1,"description":"refused"}`},
		},
		"atomic": {
			messages: []*nats.Msg{atomicMessage("1", false), atomicMessage("2", true)},
			held:     []geo.Offset{3}, sent: []string{""},
		},
	} {
		for _, groupCommit := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", group commit ", groupCommit), func(t *testing.T) {
				s := newSyncedStream(t, jetstream.StreamConfig{AllowBatchPublish: true, AllowAtomicPublish: name == "atomic"}, groupCommit)
				_, err := s.js.Publish(t.Context(), "events.a", nil, jetstream.WithMsgID("earlier"))
				must.NoError(t, err)
				h := &holder{held: make(chan HeldAck, 10)}
				h.refusing.Store(c.refuse)
				must.NoError(t, Tap{OwnInbox: "reply.own", Confirmer: h}.Install(s.Stream))

				// The reply to the last message is not held, and follows all others.
				replies := s.publishTogether(t, append(c.messages, &nats.Msg{Subject: "events.a", Reply: "reply.own"}))
				var sent []string
				for {
					reply, err := replies.NextMsg(time.Minute)
					must.NoError(t, err)
					if reply.Subject == "reply.own" {
						break
					}
					sent = append(sent, string(reply.Data))
				}
				var held []geo.Offset
				for len(h.held) > 0 {
					held = append(held, (<-h.held).Offset)
				}
				if !slices.Equal(held, c.held) || !slices.EqualFunc(sent, c.sent, strings.HasPrefix) {
					t.Errorf("held replies until offsets %v and sent %s, want %v and %s", held, sent, c.held, c.sent)
				}
			})
		}
	}
}
