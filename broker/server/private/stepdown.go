package private

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// A leader that steps down drops the publishes and the deliveries that it has accepted but not committed, without a reply.
// The functions in this file let it finish them first.

// Committed reports whether the stream has stored and answered every publish that it has accepted.
func (s Stream) Committed() (bool, error) {
	in, err := inboundQueueOf(s)
	if err != nil || !in.drained() {
		return false, err
	}
	var mu *sync.Mutex
	var proposed, rejected *uint64
	fields := s.at.Elem()
	if err := errors.Join(fieldPtr(fields, "clMu", &mu), fieldPtr(fields, "clseq", &proposed), fieldPtr(fields, "clfs", &rejected)); err != nil {
		return false, err
	}
	store, err := s.Store()
	if err != nil {
		return false, err
	}
	stored := uint64(EndOf(store))
	mu.Lock()
	defer mu.Unlock()
	return *proposed <= stored+*rejected, nil
}

// WithdrawInterest notifies the other servers that the stream no longer accepts publishes. Their clients then get "no responders",
// while those publishes that are already on their way are still stored. unsubscribe ends that too. The stream subscribes
// again only after a change of its leader.
func (s Stream) WithdrawInterest(srv *server.Server, account *server.Account) (unsubscribe func(), err error) {
	cfg, cfgErr := s.Config()
	client, clientErr := lockedField(s.at, "client")
	if err := errors.Join(cfgErr, clientErr); err != nil {
		return nil, err
	}
	subscriptions, err := subscriptionsOf(client, cfg.Subjects)
	if err != nil {
		return nil, err
	}
	for _, sub := range subscriptions {
		updateRouteInterest(srv, account, sub, -1)
		updateLeafInterest(account, sub, -1)
	}
	return func() {
		for _, sub := range subscriptions {
			unsubscribeLocally(client.UnsafePointer(), account, sub, true, true)
		}
	}, nil
}

// subscriptionsOf returns a client's subscriptions to these subjects.
func subscriptionsOf(client reflect.Value, subjects []string) (found []unsafe.Pointer, err error) {
	var mu *sync.RWMutex
	if err := fieldPtr(client.Elem(), "mu", &mu); err != nil {
		return nil, err
	}
	all := field(client.Elem(), "subs")
	if !all.IsValid() || all.Type().String() != "map[string]*server.subscription" {
		return nil, fmt.Errorf("%w: a client has no map of subscriptions", ErrUnsupported)
	}
	mu.Lock()
	defer mu.Unlock()
	for _, sub := range all.Seq2() {
		var subject *[]byte
		if err := fieldPtr(sub.Elem(), "subject", &subject); err != nil {
			return nil, err
		}
		if slices.Contains(subjects, string(*subject)) {
			found = append(found, sub.UnsafePointer())
		}
	}
	return found, nil
}

// stepDownKey holds a consumer until its leadership changes; see holdKey.
const stepDownKey = "held for a step-down"

// LeavingConsumer is a consumer whose leader must step down.
type LeavingConsumer struct {
	Raft server.RaftNode
	mu   *sync.RWMutex
	// uncommitted is the map of the deliveries that are sent once the other servers have recorded them.
	uncommitted reflect.Value
}

// PrepareStepDown stops a consumer's deliveries until its leader changes, and proposes the timers of its pending messages.
// The other servers know only when those were stored, so the next leader would redeliver a backlog at once. It returns
// ErrNotLeader unless the consumer has several copies and this server leads it.
func PrepareStepDown(s Stream, consumer string) (LeavingConsumer, error) {
	v, err := lockedField(s.at, "consumers", consumer)
	if err != nil {
		return LeavingConsumer{}, err
	}
	node, err := lockedField(v, "node")
	if err != nil {
		return LeavingConsumer{}, err
	}
	c := LeavingConsumer{mu: lockOf(v), uncommitted: field(v.Elem(), "pendingDeliveries")}
	if c.uncommitted.Kind() != reflect.Map {
		return c, fmt.Errorf("%w: a consumer has no map pendingDeliveries", ErrUnsupported)
	}
	c.Raft, _ = node.Interface().(server.RaftNode)
	if c.Raft == nil {
		return c, ErrNotLeader
	}
	r, err := StoredConsumer{Stream: s, Name: consumer}.lockLeader()
	if err != nil {
		return c, err
	}
	defer r.mu.Unlock()
	r.setHold(stepDownKey, true)
	for offset, pending := range *r.pending {
		since := pending.Timestamp
		if awaitsRedelivery(r.at, offset) { // the redelivery queue is not replicated
			since = time.Now().Add(-r.cfg.AckWait).UnixNano()
		}
		recordDelivery(r.at, pending.Sequence, offset, 1, since)
	}
	return c, nil
}

// Committed reports whether the consumer has sent all of its deliveries, and the other servers have its proposals. The next
// leader would take an unsent message for delivered, and send it only after the ack wait.
func (c LeavingConsumer) Committed() bool {
	index, commit, _ := c.Raft.Progress()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.uncommitted.Len() == 0 && commit == index
}
