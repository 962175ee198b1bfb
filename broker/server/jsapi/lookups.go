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

// Store returns a stream's store, or nil if it is not accessible. It is always nil in a cluster, where the local store
// may lag behind the leader's.
func (c *Client) Store(stream string) server.StreamStore {
	if !c.Standalone {
		return nil
	}
	store, err := c.LocalStore(stream)
	if err != nil {
		c.Log.Debug("direct access to a stream's store is unavailable", "stream", stream, "error", err)
		return nil
	}
	return store
}

// Leads reports whether this broker's copy of a stream is authoritative.
func (c *Client) Leads(stream string) bool {
	if id, isPart := c.partOf(stream); isPart && !c.Standalone {
		return c.Parts.Leads(id)
	}
	return c.Standalone || IsStreamLeader(c.Server(), stream)
}

// LocalInfo returns a stream's state and persisted configuration from its local store, or nil if an API request is needed.
func (c *Client) LocalInfo(ctx context.Context, stream string) *server.StreamInfo {
	store := c.Store(stream)
	if store == nil || ctx.Err() != nil {
		return nil
	}
	return private.StoreInfo(store)
}

// CopyInfo describes this broker's copy of a stream, which may be a follower's. It returns nil if there is none, or if it is in memory.
func (c *Client) CopyInfo(stream string) *server.StreamInfo {
	store, err := c.LocalStore(stream)
	if err != nil {
		return nil
	}
	return private.StoreInfo(store)
}

// StoredInfo returns a stream's configuration and state. It uses the JetStream API, which handles requests serially, only if
// there is no direct access.
func (c *Client) StoredInfo(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if id, isPart := c.partOf(stream); isPart {
		return c.Parts.Info(ctx, id)
	}
	if info := c.LocalInfo(ctx, stream); info != nil {
		return info, nil
	}
	return c.StreamInfo(ctx, stream)
}

// Current is like StoredInfo, but returns the configuration in effect, even if a full disk kept it from being persisted. In a
// cluster the result may list no followers, and while copies are being moved it may have the current placement instead of
// the requested one. It must not be modified.
func (c *Client) Current(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if id, isPart := c.partOf(stream); isPart {
		return c.Parts.Info(ctx, id)
	}
	if s, info := c.Server(), c.LocalInfo(ctx, stream); s != nil && info != nil {
		found, err := private.StreamOf(s, datadir.AppAccount, stream)
		if err == nil {
			info.Config, err = found.Config()
		}
		if err == nil {
			return info, nil
		}
	}
	return c.StreamInfo(ctx, stream)
}

// Seen returns the result of StoredInfo on a standalone broker, and otherwise that of Current. Use StoredInfo to change the
// configuration.
func (c *Client) Seen(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if id, isPart := c.partOf(stream); isPart {
		return c.Parts.Info(ctx, id)
	}
	if c.Standalone {
		return c.StoredInfo(ctx, stream)
	}
	info, err := c.Current(ctx, stream)
	if err == nil && info.Config.Replicas == 1 && info.Cluster != nil && info.Cluster.RaftGroup != "" {
		return c.StreamInfo(ctx, stream) // its only copy is being moved, and callers need the destination
	}
	return info, err
}

// NewestAt returns the newest message for a subject from the stream's leader. If there is none, the error has
// CodeNoMessage.
func (c *Client) NewestAt(ctx context.Context, stream, subject string) (*server.StoredMsg, error) {
	if found, sure := c.LastFor(ctx, stream, subject); found != nil {
		return found, nil
	} else if sure {
		return nil, &server.ApiError{ErrCode: CodeNoMessage, Description: "no message found"}
	}
	var response server.JSApiMsgGetResponse
	request := server.JSApiMsgGetRequest{LastFor: subject}
	err := c.Read(ctx, "STREAM.MSG.GET."+stream, request, &response)
	return response.Message, err
}

// LastFor returns the newest message for a subject from the local store, or nil. sure is false if an API request is
// needed.
func (c *Client) LastFor(ctx context.Context, stream, subject string) (last *server.StoredMsg, sure bool) {
	if ctx.Err() != nil {
		return nil, false
	}
	if store := c.Store(stream); store != nil {
		return lastIn(store, subject)
	}
	return nil, false
}

func lastIn(store server.StreamStore, subject string) (last *server.StoredMsg, sure bool) {
	var found server.StoreMsg
	if _, err := store.LoadLastMsg(subject, &found); err != nil {
		return nil, errors.Is(err, server.ErrStoreMsgNotFound)
	}
	return StoredMsg(&found), true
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

// FeasibleReplicas returns the number of copies to request for an existing stream. After a broker was removed, the others
// still have the former size in their configuration until they restart. JetStream would refuse the copies that they want.
func (c *Client) FeasibleReplicas(have, want int) int {
	if have > 1 && want > have && want > len(c.Members()) {
		return have
	}
	return want
}
