// Package leafs finds the leaf nodes that are attached to a region, and their streams that capture the topics of logs.
//
//	all, err := leafs.List(ctx, conn, s, topics)
//
// A leaf node identifies itself at $SYS.REQ.USER.INFO, and lists its streams if its JetStream has a domain. List waits
// for replies, so do not call it often. Leaf nodes that do not reply are omitted.
package leafs

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// replyTimeout is how long replies are collected. Several servers may reply to one request.
const patience = time.Second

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

// List returns the leaf nodes attached to s. The region's other brokers may have more.
func Look(ctx context.Context, conn *nats.Conn, s *server.Server, topics []string) (all []Leaf, err error) {
	if s.NumLeafNodes() == 0 {
		return nil, nil
	}
	told, err := s.Leafz(&server.LeafzOptions{Subscriptions: true})
	if err != nil {
		return nil, fmt.Errorf("query leaf nodes: %w", err)
	}
	answers, err := ask(ctx, conn, "$SYS.REQ.USER.INFO", []byte("{}"))
	if err != nil {
		return nil, err
	}
	for _, answer := range answers {
		var said struct {
			Server server.ServerInfo `json:"server"`
		}
		who := &said.Server
		if json.Unmarshal(answer, &said) != nil || slices.ContainsFunc(all, func(l Leaf) bool { return l.ID == who.ID }) {
			continue
		}
		at := slices.IndexFunc(told.Leafs, func(l *server.LeafInfo) bool { return l.Name == who.Name })
		if at < 0 {
			continue // one of the region's brokers, or attached to another broker
		}
		leaf := Leaf{Name: who.Name, ID: who.ID, Domain: who.Domain}
		if heard := heard(told.Leafs[at].Subs, topics); len(heard) > 0 && who.JetStream {
			if leaf.Unknown = who.Domain == ""; !leaf.Unknown {
				leaf.Streams, err = taking(ctx, conn, who.Domain, heard)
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
func heard(subscriptions, topics []string) (all []string) {
	for _, topic := range topics {
		if slices.ContainsFunc(subscriptions, func(subject string) bool { return server.SubjectsCollide(subject, topic) }) {
			all = append(all, topic)
		}
	}
	return all
}

// capturing returns the streams of a domain that capture any of the topics.
func taking(ctx context.Context, conn *nats.Conn, domain string, topics []string) (names []string, err error) {
	var questions [][]byte
	for _, topic := range topics {
		question, _ := json.Marshal(server.JSApiStreamNamesRequest{Subject: topic}) // cannot fail: only strings
		questions = append(questions, question)
	}
	answers, err := ask(ctx, conn, "$JS."+domain+".API.STREAM.NAMES", questions...)
	for _, answer := range answers {
		var page server.JSApiStreamNamesResponse
		if json.Unmarshal(answer, &page) == nil {
			names = append(names, page.Streams...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// gather sends requests and collects the replies. It uses a default inbox, because leaf nodes may not publish to
// geomq's.
func ask(ctx context.Context, conn *nats.Conn, subject string, questions ...[]byte) (answers [][]byte, err error) {
	inbox := nats.NewInbox()
	sub, err := conn.SubscribeSync(inbox)
	if err != nil {
		return nil, fmt.Errorf("query leaf nodes (%s): %w", subject, err)
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
	for _, question := range questions {
		if err := conn.PublishRequest(subject, inbox, question); err != nil {
			return nil, fmt.Errorf("query leaf nodes (%s): %w", subject, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		m, err := sub.NextMsgWithContext(ctx)
		if err != nil {
			return answers, nil
		}
		answers = append(answers, m.Data)
	}
}
