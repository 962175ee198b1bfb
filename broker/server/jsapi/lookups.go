package jsapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
)

// LocalStore returns the store of this broker's copy of a stream. In a cluster it may lag behind the leader's.
func (c *Client) LocalStore(stream string) (server.StreamStore, error) {
	s := c.Server()
	if s == nil {
		return nil, server.ErrServerNotRunning
	}
	return private.StoreOf(s, cmp.Or(c.account, datadir.AppAccount), stream)
}

// Compactor has the state of Client.Compact for one stream. The zero value is ready for use.
type Compactor = private.Compactor

// Compact removes the bytes of removed messages from the files of this broker's copy of a stream.
func (c *Client) Compact(ctx context.Context, stream string, state *Compactor) error {
	return state.Compact(ctx, c.Server(), cmp.Or(c.account, datadir.AppAccount), stream)
}

// CopyInfo describes this broker's copy of a stream, which may be a follower's. It returns nil if there is none, or if it is in memory.
func (c *Client) CopyInfo(stream string) *server.StreamInfo {
	store, err := c.LocalStore(stream)
	if err != nil {
		return nil
	}
	return private.StoreInfo(store)
}

// StoredInfo is like StreamInfo for one of JetStream's streams. A standalone broker reads its store, because its API handles requests
// serially.
func (c *Client) StoredInfo(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if c.Standalone && ctx.Err() == nil {
		if info := c.CopyInfo(stream); info != nil {
			return info, nil
		}
	}
	return c.StreamInfo(ctx, stream)
}

// StoredMsg converts a message of a store to its form in the API.
func StoredMsg(found *server.StoreMsg) *server.StoredMsg {
	m := private.AsMessage(found)
	return &server.StoredMsg{Subject: m.Subject, Sequence: m.Sequence, Header: m.Header, Data: m.Body, Time: time.Unix(0, m.Time).UTC()}
}

// SyncConfiguration syncs a stream's configuration to disk, which the server leaves in the page cache. It does nothing on a
// clustered server without a copy.
func (c *Client) SyncConfiguration(stream string) error {
	return c.Syncer.SyncConfiguration(c.Data, stream)
}

// Create creates a stream, and succeeds if it already exists. It returns a *ConflictError if another stream captures
// its subjects. The caller must call SyncConfiguration.
func (c *Client) Create(ctx context.Context, want server.StreamConfig) error {
	known := c.Assigned(want.Name) // it may have just been removed
	release, err := c.creations.acquire(ctx, "STREAM.CREATE."+want.Name)
	if err != nil {
		return err
	}
	defer release()
	if !known && c.Assigned(want.Name) {
		return nil // another broker has created it meanwhile
	}
	err = c.CreateStream(ctx, want)
	switch {
	case HasCode(err, codeNameInUse):
		return nil
	case HasCode(err, CodeSubjectOverlap):
		return Overlap(want.Name, want.Subjects)
	}
	return err
}

// Infos requests the info of several streams concurrently. It omits those that have not responded once no response has
// arrived for timeout.
func (c *Client) Infos(ctx context.Context, streams []string, timeout time.Duration) (map[string]*server.StreamInfo, error) {
	infos := map[string]*server.StreamInfo{}
	if len(streams) == 0 {
		return infos, nil
	}
	inbox := c.System.NewInbox()
	answers, err := c.System.SubscribeSync(inbox + ".*")
	if err != nil {
		return nil, err
	}
	defer answers.Unsubscribe() // fails only if the connection is closed
	awaited := map[string]string{}
	for i, name := range streams {
		reply := fmt.Sprintf("%s.%d", inbox, i)
		awaited[reply] = name
		request := c.systemRequest("STREAM.INFO."+name, nil)
		request.Reply = reply
		if err := c.System.PublishMsg(request); err != nil {
			return nil, err
		}
	}
	for len(awaited) > 0 {
		m, err := nextWithin(ctx, answers, timeout)
		if errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if err != nil {
			return nil, err
		}
		var answer server.JSApiStreamInfoResponse
		if name, first := awaited[m.Subject]; first && json.Unmarshal(m.Data, &answer) == nil {
			infos[name] = answer.StreamInfo
		}
		delete(awaited, m.Subject)
	}
	return infos, nil
}

func nextWithin(ctx context.Context, answers *nats.Subscription, timeout time.Duration) (*nats.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return answers.NextMsgWithContext(ctx)
}

// Members returns the members of the meta group as this broker knows them, sorted by name. It is empty without a cluster.
func (c *Client) Members() (members []Member) {
	s := c.Server()
	group, ok := c.metaGroup()
	if !ok {
		return nil
	}
	members = append(members, Member{ID: group.ID, Name: s.Name()})
	for id, peer := range group.Peers {
		members = append(members, Member{ID: id, Name: cmp.Or(peer.Name, id)})
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members
}
