package rocketmq

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/gossip"
)

// When a route names another listener of a region, a client sends its next pull there, and with it the commits for the
// messages of its earlier lane. The new listener therefore takes that lane over. Otherwise those messages would be
// redelivered after laneTimeout, and an ordered group would wait for them.
//
// A failed message can reach the new listener before that pull does. Its retry is then forwarded to the earlier listener.
// If it were refused, the client would retry with a delay of its own choice.

const (
	// transferSubject and retrySubject reach all listeners of a region. Only the one that has the lane replies.
	transferSubject = "geomq.rocketmq.lane"
	retrySubject    = "geomq.rocketmq.retry"
	transferTimeout = time.Second
)

// transferRequest identifies a lane by its queue, its client's address, and its next number.
type transferRequest struct {
	User   string     `json:"user"`
	Client netip.Addr `json:"client"`
	Group  string     `json:"group"`
	Topic  string     `json:"topic"`
	Origin geo.Region `json:"origin"`
	Queue  int        `json:"queue"`
	Next   int64      `json:"next"`
}

// transferReply is a lane, and its client's last heartbeat. The client sends the next one up to 30 s later.
type transferReply struct {
	ClientID string             `json:"client_id"`
	Groups   []consumerData     `json:"groups"`
	Orderly  bool               `json:"orderly"`
	Leases   []transferredLease `json:"leases"`
}

type transferredLease struct {
	Number   int64  `json:"number"`
	Reply    string `json:"reply"`
	Failures int    `json:"failures,omitempty"`
	ID       string `json:"id,omitempty"`
}

// servePeers starts to serve the region's other listeners, until ctx is cancelled.
func (s *Server) servePeers(ctx context.Context) {
	transferErr := rpc.Serve(ctx, s.cfg.Node.Conn(), transferSubject, rpc.InOrder, s.serveTransfer)
	retryErr := rpc.Serve(ctx, s.cfg.Node.Conn(), retrySubject, rpc.InOrder, s.serveRetry)
	if err := errors.Join(transferErr, retryErr); err != nil {
		s.cfg.Log.Warn("RocketMQ consumers that move to another node will receive some messages again", "error", err)
	}
}

func (s *Server) serveTransfer(m *nats.Msg, request transferRequest) {
	if reply := s.giveLane(request); reply != nil {
		rpc.Reply(m, reply) // if it is lost, the messages are redelivered after the ack wait
	}
}

// serveRetry replies with the text of the retry's error, or with nothing after a success.
func (s *Server) serveRetry(m *nats.Msg, request retryRequest) {
	for _, c := range s.connsOf(request.User, request.Client) {
		if err := c.consumer.retryAt(request); !errors.Is(err, errNotInFlight) {
			rpc.Reply(m, err) // if it is lost, the client retries the message too
			return
		}
	}
}

// forwardRetry asks the listener that has a message to retry it. It returns errNotInFlight if none answers.
func (s *Server) forwardRetry(ctx context.Context, request retryRequest) error {
	reply, err := rpc.Call[[]byte](ctx, s.cfg.Node.Conn(), retrySubject, request, transferTimeout)
	switch {
	case err != nil:
		return errNotInFlight
	case len(reply) > 0:
		return errors.New(string(reply))
	}
	return nil
}

// connsOf returns the active connections of a user from one address.
func (s *Server) connsOf(user string, client netip.Addr) []*conn {
	return slices.DeleteFunc(s.activeConns(), func(c *conn) bool { return c.session.user != user || c.remote.Addr().Unmap() != client })
}

// giveLane removes a lane without releasing its messages. It returns nil unless exactly one lane matches.
func (s *Server) giveLane(request transferRequest) *transferReply {
	key := queueKey{subscriptionKey{request.Group, request.Topic}, request.Origin, request.Queue}
	owners := slices.DeleteFunc(s.connsOf(request.User, request.Client), func(c *conn) bool {
		c.consumer.mu.Lock()
		defer c.consumer.mu.Unlock()
		return c.consumer.laneAt(key, request.Next) == nil
	})
	if len(owners) != 1 {
		return nil
	}
	c := &owners[0].consumer
	info := c.presence.get()
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.laneAt(key, request.Next)
	if q == nil {
		return nil
	}
	reply := &transferReply{ClientID: info.id, Groups: info.groups, Orderly: c.orderly[key.group]}
	q.member.mu.Lock()
	for _, e := range q.entries {
		reply.Leases = append(reply.Leases, transferredLease{Number: e.number, Reply: e.lease.reply, Failures: e.lease.failures, ID: e.lease.id})
	}
	q.member.mu.Unlock()
	c.leave(q, noReply)
	return reply
}

// laneAt returns a queue if it is a lane with the given next number, or nil. The caller must hold c.mu.
func (c *consumer) laneAt(key queueKey, next int64) *queue {
	if q := c.queues[key]; q != nil && q.member != nil && q.next == next {
		return q
	}
	return nil
}

// hasPeers reports whether the region has other nodes.
func (s *Server) hasPeers() bool {
	own := s.cfg.Node.Config().Node
	return slices.ContainsFunc(s.cfg.Node.Nodes(), func(n gossip.Node) bool { return n.Region == s.region && n.Name != own })
}

// takeLane continues the lane that the client has at another listener of the region, if there is one.
func (p *pull) takeLane() {
	request := transferRequest{
		User: p.session.user, Client: p.remote.Addr().Unmap(),
		Group: p.key.group, Topic: p.key.topic, Origin: p.key.origin, Queue: p.key.id, Next: p.from,
	}
	reply, err := rpc.Call[transferReply](p.ctx, p.node.Conn(), transferSubject, request, transferTimeout)
	if err != nil {
		return
	}
	select {
	case <-p.registered:
	default:
		_ = p.register(reply.ClientID, reply.Groups) // the other listener has accepted this heartbeat
		p.presence.update(clientInfo{id: reply.ClientID, language: p.req.Language, version: p.req.Version, groups: reply.Groups})
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queues[p.key] != p.q || p.q.member != nil {
		return // the client has abandoned this pull, and started the queue again
	}
	if reply.Orderly {
		if p.orderly == nil {
			p.orderly = map[string]bool{}
		}
		p.orderly[p.key.group] = true
	}
	m := p.join(p.q, p.key, p.topic)
	for _, transferred := range reply.Leases {
		if l := m.adopt(transferred, taker{p.consumer, &p.q.lane}); l != nil {
			p.q.entries = append(p.q.entries, laneEntry{transferred.Number, l})
		}
	}
	p.q.next = max(p.q.next, p.from)
}

// adopt adds a lease that a lane has taken at another listener. It returns nil if the member has the message already.
func (m *member) adopt(transferred transferredLease, owner taker) *lease {
	var d delivery
	if d.setReply(transferred.Reply) != nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.partOf(&d)
	if p.leases[d.offset] != nil {
		return nil
	}
	l := &lease{
		part: p, offset: d.offset, deliveries: d.count, failures: transferred.Failures, id: transferred.ID,
		reply: transferred.Reply, received: time.Now(), // without the time of its last renewal, it is renewed at once
	}
	p.leases[l.offset] = l
	p.ownership = ownership{owner: owner}
	m.verifyNow.Notify()
	return l
}
