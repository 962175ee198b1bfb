package publish

import (
	"bytes"
	"iter"
	"sync/atomic"
	"time"

	"geomq/broker/log/gate"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/batch"
)

// source is a subscription of a part.
type source struct {
	part    geo.CommitLog
	subject string
	prefix  string // precedes the subject to which the producer has published
	shares  bool
}

func (s *Server) sourcesOf(p Part) []source {
	prefix := ""
	if p.Spread.Several() {
		prefix = gate.QueuesPrefix(p.ID.Log, p.Spread, s.broker.Token) + p.ID.Queue.Label() + "." + gate.QueueInfix
	}
	all := []source{{part: p.ID, subject: s.broker.shareSubject(p.ID, p.Spread), shares: true}}
	for _, topic := range p.Topics {
		all = append(all, source{part: p.ID, subject: prefix + string(topic), prefix: prefix})
	}
	return all
}

// subscription is a source at the current server.
type subscription struct {
	source
	unsubscribe func()
	ended       atomic.Bool
}

func (s *Server) subscribe(queue SendQueue, src source) (err error) {
	sub := &subscription{source: src}
	sub.unsubscribe, err = queue.Subscribe(src.subject, func(subject, reply, header, body []byte) {
		// A consumer that delivers to this subscription names another subject.
		if subject, found := bytes.CutPrefix(subject, []byte(src.prefix)); found && string(reply) != copyReply {
			s.intake.add(sub, wire.Msg{Subject: subject, Reply: reply, Header: header, Body: body})
		}
	})
	if err != nil {
		return err
	}
	s.subs[src] = sub
	s.broker.Local.add(s, src)
	return nil
}

func (s *Server) receive(messages []arrival) {
	for i := range messages {
		switch m := &messages[i]; {
		case m.sub == nil:
			// The server has matched the message just before its subscription ended, and counts it as delivered. No part has
			// the zero ID, so the producer gets "no responders", as it would have a moment later.
			s.ingester.Publish(geo.CommitLog{}, &m.Msg, time.Now())
		case m.sub.shares:
			s.receiveShare(m.sub.part, m.Reply, m.Body)
		default:
			s.ingester.Publish(m.sub.part, &m.Msg, time.Now())
		}
	}
}

func (s *Server) receiveShare(id geo.CommitLog, reply, body []byte) {
	messages, err := batch.DecodeMessages(nil, body)
	if err != nil {
		return
	}
	queue := *s.out.queue.Load()
	for copied := range s.subscribed(id, messages) {
		queue.Send(string(copied.Subject), "", copyReply, headerOfCopy(copied.Header), copied.Body)
	}
	s.ingester.PublishShare(id, reply, messages, time.Now())
}

// subscribed returns the messages of a share that core subscribers must receive. Only the leader's broker can tell which: at the
// others, a route's subscription to a topic may stand for the leader alone.
func (s *Server) subscribed(id geo.CommitLog, messages []batch.Message) iter.Seq[batch.Message] {
	return func(yield func(batch.Message) bool) {
		if id.Queue != geo.SoleQueue { // the gate's mapping hides a single publish from subscribers too
			return
		}
		queue := *s.out.queue.Load()
		subscribed := false
		for i, m := range messages {
			if i == 0 || !bytes.Equal(m.Subject, messages[i-1].Subject) {
				subscribed = queue.HasSubscriber(m.Subject)
			}
			if subscribed && !yield(m) {
				return
			}
		}
	}
}

// followQueue subscribes again after a failure, or if the embedded server has been replaced.
func (s *Server) followQueue() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if queue, _ := s.broker.SendQueue(); s.failure != nil || !s.out.uses(queue) {
		s.failure = s.resubscribe()
	}
	return s.failure
}

func (s *Server) unsubscribeForGood() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = true
	s.unsubscribeExcept(nil)
}

// resubscribe subscribes to exactly the sources of the open parts. It removes before it adds, because a message that matches two
// would be stored twice. The caller must hold s.mu.
func (s *Server) resubscribe() error {
	queue, err := s.broker.SendQueue()
	if err != nil {
		s.unsubscribeExcept(nil) // so that no message is stored without a reply
		return err
	}
	if !s.out.uses(queue) {
		s.unsubscribeExcept(nil)
		s.out.queue.Store(&queue)
	}
	wanted := s.wanted()
	s.unsubscribeExcept(wanted)
	for src := range wanted {
		if s.subs[src] != nil {
			continue
		}
		if err := s.subscribe(queue, src); err != nil {
			return err
		}
	}
	return nil
}

// The caller must hold s.mu.
func (s *Server) unsubscribeExcept(wanted map[source]bool) {
	for src, sub := range s.subs {
		if !wanted[src] {
			sub.unsubscribe()
			sub.ended.Store(true)
			s.broker.Local.remove(s, src)
			delete(s.subs, src)
		}
	}
}

// wanted returns the sources of the open parts. The caller must hold s.mu.
func (s *Server) wanted() map[source]bool {
	s.w.Lock()
	defer s.w.Unlock()
	wanted := map[source]bool{}
	if s.draining || s.w.Err() != nil {
		return wanted
	}
	for id, sources := range s.sources {
		if tail := s.w.Tail(id); tail != nil && tail.Open() {
			for _, src := range sources {
				wanted[src] = true
			}
		}
	}
	return wanted
}
