package blocks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/entry"
)

// The brokers of a cluster store identical messages, so they repair each other without converting entries. A page of
// messages may exceed max_payload, and is sent in parts, followed by an empty message.
const (
	peerSubject = "$GEOMQ.BLOCKS." // followed by a broker's Raft ID, in the system account
	pageBytes   = 4 << 20
	peerTimeout = 10 * time.Second // for each part
)

type pageRequest struct {
	Stream string     `json:"stream"`
	First  geo.Offset `json:"first"`
	Last   geo.Offset `json:"last"`
}

func (m *Manager) servePeers() error {
	subject := peerSubject + private.RaftID(m.cfg.Name)
	return rpc.Serve(context.Background(), m.api.System, subject, rpc.InOrder, func(msg *nats.Msg, request pageRequest) {
		for part := range slices.Chunk(private.EncodeMessages(m.page(request)), 32<<10) {
			rpc.Reply(msg, part) // the checksums reveal a lost part
		}
		rpc.Reply(msg, nil)
	})
}

// page returns the first readable messages of the requested range.
func (m *Manager) page(request pageRequest) (messages []entry.Entry) {
	store, err := m.store(request.Stream)
	for next, size := request.First, 0; err == nil && size < pageBytes; {
		var found *server.StoreMsg
		if found, _, err = store.LoadNextMsg(">", true, uint64(next), nil); err != nil {
			break
		}
		e := storedEntry(found)
		if e.Offset != next && next <= request.Last { // this copy may have the same damage, and consumers may read it
			m.Suspect(request.Stream, next)
		}
		if e.Offset > request.Last {
			break
		}
		messages = append(messages, e)
		next = e.Offset + 1
		size += e.Size()
	}
	return messages
}

// Message is a message as this region's brokers store it.
type Message = entry.Entry

// FetchFromPeer passes the messages that another broker of the cluster has in a range to each, in ascending order.
func (c *Copy) FetchFromPeer(ctx context.Context, broker string, r geo.Range, each func([]Message) error) error {
	for r.Len() > 0 {
		messages, err := c.fetchPage(ctx, broker, r)
		if err != nil || len(messages) == 0 {
			return err
		}
		if err := each(messages); err != nil {
			return err
		}
		r.First = messages[len(messages)-1].Offset + 1
	}
	return nil
}

func (c *Copy) fetchPage(ctx context.Context, broker string, r geo.Range) ([]Message, error) {
	conn := c.manager.api.System
	replies, err := conn.SubscribeSync(conn.NewInbox())
	if err != nil {
		return nil, err
	}
	defer replies.Unsubscribe()                                             // fails only if the connection is closed
	request, _ := json.Marshal(pageRequest{c.id.Stream(), r.First, r.Last}) // cannot fail: strings and numbers
	if err := conn.PublishRequest(peerSubject+private.RaftID(broker), replies.Subject, request); err != nil {
		return nil, err
	}
	for data := []byte(nil); ; {
		waiting, cancel := context.WithTimeout(ctx, peerTimeout)
		part, err := replies.NextMsgWithContext(waiting)
		cancel()
		if errors.Is(err, nats.ErrNoResponders) {
			err = errors.New("it is down")
		}
		if err != nil {
			return nil, fmt.Errorf("fetch offsets %s: %w", r, err)
		}
		if len(part.Data) == 0 {
			return private.DecodeMessages(data)
		}
		data = append(data, part.Data...)
	}
}

// FillFromPeer is like Fill, for the messages of FetchFromPeer.
func (c *Copy) FillFromPeer(messages []Message) error {
	return c.fill(messages, func(geo.Offset) bool { return true })
}

// Replicated reports whether other brokers of the cluster have a copy.
func (c *Copy) Replicated() bool { return c.raft() != nil }

func (c *Copy) raft() server.RaftNode {
	node, _ := c.stream.Raft()
	return node
}

// Abstain keeps this broker from leading the log, or allows it again. A leader sends its Raft snapshot to a follower that is
// far behind, which then deletes every message that the snapshot does not have.
func (c *Copy) Abstain(abstain bool) {
	node := c.raft()
	if node == nil {
		return
	}
	node.SetObserver(abstain)
	if abstain && node.Leader() {
		_ = node.StepDown() // fails if leadership has already moved
	}
}

// Leaderless reports whether the log has several copies and no leader.
func (c *Copy) Leaderless() bool {
	node := c.raft()
	return node != nil && node.Leaderless()
}

// SnapshotHasHole reports whether this broker's last Raft snapshot omits entries that its copy has, because it was taken before
// they were restored.
func (c *Copy) SnapshotHasHole() bool {
	node := c.raft()
	if node == nil {
		return false
	}
	_, data, err := node.LoadLastSnapshot()
	if err != nil {
		return false
	}
	covered, omitted, err := jsapi.DecodeOffsets(data)
	if err != nil {
		return false
	}
	stored, gaps, err := jsapi.StoredOffsets(c.store)
	omitted = omitted.Add(geo.Range{First: 1, Last: max(covered.First, 1) - 1})
	return err == nil && len(geo.Minus(omitted.Intersect(stored), gaps)) > 0
}
