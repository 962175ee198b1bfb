// Package leafs finds out which NATS servers are attached to a region as leaf nodes, and which of their streams
// take what lies in logs.
//
//	all, err := leafs.Look(ctx, conn, s, topics)
//
// An attached server answers at $SYS.REQ.USER.INFO who it is, and names its streams where its JetStream has a domain.
// It may take part of a second to answer, so Look is no question to ask often. Whoever doesn't answer isn't there.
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

// patience is how long attached servers may take. Several answer one question.
const patience = time.Second

// Leaf is one of them.
type Leaf struct {
	Name, ID string
	// Domain is that of its JetStream.
	Domain string
	// Streams of that domain take topics of logs, so that messages are stored twice.
	Streams []string
	// Unknown says that there may be such streams: something there listens to topics, and JetStream without a domain
	// can't be asked.
	Unknown bool
}

// Look asks those that are attached to s; the region's other brokers may have more.
func Look(ctx context.Context, conn *nats.Conn, s *server.Server, topics []string) (all []Leaf, err error) {
	if s.NumLeafNodes() == 0 {
		return nil, nil
	}
	told, err := s.Leafz(&server.LeafzOptions{Subscriptions: true})
	if err != nil {
		return nil, fmt.Errorf("ask leaf nodes: %w", err)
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
			continue // one of our own, or attached to another broker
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

// heard are the topics to which somebody listens who has these subscriptions.
func heard(subscriptions, topics []string) (all []string) {
	for _, topic := range topics {
		if slices.ContainsFunc(subscriptions, func(subject string) bool { return server.SubjectsCollide(subject, topic) }) {
			all = append(all, topic)
		}
	}
	return all
}

// taking are the streams of a domain that take something of topics.
func taking(ctx context.Context, conn *nats.Conn, domain string, topics []string) (names []string, err error) {
	var questions [][]byte
	for _, topic := range topics {
		question, _ := json.Marshal(server.JSApiStreamNamesRequest{Subject: topic}) // text: can't fail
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

// ask collects what servers answer. They may not publish to our own inboxes.
func ask(ctx context.Context, conn *nats.Conn, subject string, questions ...[]byte) (answers [][]byte, err error) {
	inbox := nats.NewInbox()
	sub, err := conn.SubscribeSync(inbox)
	if err != nil {
		return nil, fmt.Errorf("ask leaf nodes (%s): %w", subject, err)
	}
	defer func() { _ = sub.Unsubscribe() }() // a connection that is closed has none
	for _, question := range questions {
		if err := conn.PublishRequest(subject, inbox, question); err != nil {
			return nil, fmt.Errorf("ask leaf nodes (%s): %w", subject, err)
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
