package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// replyTimeout is how long replies are collected. Several servers may reply to one request.
const replyTimeout = time.Second

// Leaf describes a leaf node.
type Leaf struct {
	Name, ID string
	// Domain is its JetStream domain.
	Domain string
	// Streams lists its streams that capture topics of logs, so that messages are stored twice.
	Streams []string
	// Unknown is set if there may be such streams: the leaf node subscribes to the topics, but its JetStream has no
	// domain and cannot be queried.
	Unknown bool
}

// Leafs returns the leaf nodes attached to s. The region's other brokers may have more.
func Leafs(ctx context.Context, conn *nats.Conn, s *server.Server, topics []string) (all []Leaf, err error) {
	if s.NumLeafNodes() == 0 {
		return nil, nil
	}
	leafz, err := s.Leafz(&server.LeafzOptions{Subscriptions: true})
	if err != nil {
		return nil, fmt.Errorf("query leaf nodes: %w", err)
	}
	replies, err := gather(ctx, conn, "$SYS.REQ.USER.INFO", []byte("{}"))
	if err != nil {
		return nil, err
	}
	for _, reply := range replies {
		var resp struct {
			Server server.ServerInfo `json:"server"`
		}
		info := &resp.Server
		if json.Unmarshal(reply, &resp) != nil || slices.ContainsFunc(all, func(l Leaf) bool { return l.ID == info.ID }) {
			continue
		}
		at := slices.IndexFunc(leafz.Leafs, func(l *server.LeafInfo) bool { return l.Name == info.Name })
		if at < 0 {
			continue // one of the region's brokers, or attached to another broker
		}
		leaf := Leaf{Name: info.Name, ID: info.ID, Domain: info.Domain}
		if subscribed := subscribed(leafz.Leafs[at].Subs, topics); len(subscribed) > 0 && info.JetStream {
			if leaf.Unknown = info.Domain == ""; !leaf.Unknown {
				leaf.Streams, err = capturing(ctx, conn, info.Domain, subscribed)
			}
		}
		if err != nil {
			return nil, err
		}
		all = append(all, leaf)
	}
	slices.SortFunc(all, func(a, b Leaf) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// subscribed returns the topics that overlap any of the subscriptions.
func subscribed(subscriptions, topics []string) (all []string) {
	for _, topic := range topics {
		if slices.ContainsFunc(subscriptions, func(subject string) bool { return server.SubjectsCollide(subject, topic) }) {
			all = append(all, topic)
		}
	}
	return all
}

// capturing returns the streams of a domain that capture any of the topics.
func capturing(ctx context.Context, conn *nats.Conn, domain string, topics []string) (names []string, err error) {
	var requests [][]byte
	for _, topic := range topics {
		request, _ := json.Marshal(server.JSApiStreamNamesRequest{Subject: topic}) // cannot fail: only strings
		requests = append(requests, request)
	}
	replies, err := gather(ctx, conn, "$JS."+domain+".API.STREAM.NAMES", requests...)
	for _, reply := range replies {
		var page server.JSApiStreamNamesResponse
		if json.Unmarshal(reply, &page) == nil {
			names = append(names, page.Streams...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// gather sends requests and collects the replies. It uses a default inbox, because leaf nodes may not publish to
// geomq's.
func gather(ctx context.Context, conn *nats.Conn, subject string, requests ...[]byte) (replies [][]byte, err error) {
	inbox := nats.NewInbox()
	sub, err := conn.SubscribeSync(inbox)
	if err != nil {
		return nil, fmt.Errorf("query leaf nodes (%s): %w", subject, err)
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
	for _, request := range requests {
		if err := conn.PublishRequest(subject, inbox, request); err != nil {
			return nil, fmt.Errorf("query leaf nodes (%s): %w", subject, err)
		}
	}
	collecting, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	for {
		m, err := sub.NextMsgWithContext(collecting)
		collected := errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil
		switch {
		case collected || errors.Is(err, nats.ErrNoResponders):
			return replies, nil
		case err != nil:
			return nil, fmt.Errorf("query leaf nodes (%s): %w", subject, err)
		}
		replies = append(replies, m.Data)
	}
}
