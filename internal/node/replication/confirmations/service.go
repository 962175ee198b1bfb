package confirmations

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/store/publish"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// positionsSubject is where the brokers of a cluster share the positions of replicas. A link may be served by any of
	// them. Clients cannot publish to it.
	positionsSubject = "geomq.positions"
	// missedHeartbeats is the number of heartbeats after which a replica counts as unreachable.
	missedHeartbeats = 3
	// recheckInterval bounds a wait that the passing of time can end.
	recheckInterval   = 100 * time.Millisecond
	flushPollInterval = 10 * time.Millisecond
)

// Service holds back the acknowledgements of a node's logs.
type Service struct {
	*service.Shared
	region geo.Region
	conn   atomic.Pointer[nats.Conn] // nil until Run has subscribed, and without a cluster
	// recovered signals that a queue needs a catch-up.
	recovered sys.Signal

	// configuring serialises the changes of policies, so that an older one cannot overwrite a newer one. It is locked
	// before mu, and guards the next two fields.
	configuring sync.Mutex
	doubled     map[geo.LogName]bool // the logs whose acknowledgements wait for the slave
	alone       bool                 // they do not wait now

	period atomic.Pointer[alonePeriod] // nil unless this node is master, and is alone

	mu       sync.RWMutex // guards the fields below
	queues   map[geo.CommitLog]*queue
	admitted map[geo.LogName]time.Time    // the ends of operators' permissions in this region
	reported map[geo.CommitLog]stateEvent // the last event of each CommitLog, of any origin
}

// New returns a Service that is ready to hold acknowledgements.
func New(shared *service.Shared) *Service {
	return &Service{
		Shared: shared, region: shared.Config.Region, recovered: sys.NewSignal(), doubled: map[geo.LogName]bool{},
		queues: map[geo.CommitLog]*queue{}, admitted: map[geo.LogName]time.Time{}, reported: map[geo.CommitLog]stateEvent{},
	}
}

// Confirmer returns the publish.Confirmer of a CommitLog, or nil if it cannot have the option. Other logs have one even
// without the option, because a reload can enable it.
func (s *Service) Confirmer(id geo.CommitLog) publish.Confirmer {
	if !s.isConfirmable(id) {
		return nil
	}
	q := s.queueOf(id)
	return stages{slave: q.slave, regions: q}
}

// isConfirmable reports whether producers publish messages to a CommitLog in this region.
func (s *Service) isConfirmable(id geo.CommitLog) bool {
	_, _, isBucket := id.Log.Bucket()
	return id.Origin == s.region && !id.Log.Internal() && !isBucket
}

func (s *Service) queueOf(id geo.CommitLog) *queue {
	if q := s.find(id); q != nil {
		return q
	}
	s.configuring.Lock()
	defer s.configuring.Unlock()
	if q := s.find(id); q != nil {
		return q
	}
	q := newQueue(id, s.recovered)
	s.configure(q)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queues[id] = q
	return q
}

func (s *Service) find(id geo.CommitLog) *queue {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.queues[id]
}

func (s *Service) allQueues() []*queue {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Values(s.queues))
}

// Reconfigure applies the current settings to all logs.
func (s *Service) Reconfigure() {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	for _, q := range s.allQueues() {
		s.configure(q)
	}
}

// configure requires configuring to be held.
func (s *Service) configure(q *queue) {
	log, _ := s.Configured.Named(q.id.Log)
	next := policy{
		Confirm: log.Confirm,
		others:  slices.DeleteFunc(slices.Clone(log.Regions), func(r geo.Region) bool { return r == s.region }),
		flush:   log.ConfirmsSynced,
		silence: max(missedHeartbeats*s.Configured.Link.Heartbeat, time.Second),
	}
	s.mu.RLock()
	next.admittedUntil = s.admitted[sourceOf(&log)]
	s.mu.RUnlock()
	q.update(func(t *tracker, now time.Time) {
		if !t.Enabled() { // replicas were not tracked so far
			t.replicas = nil
			t.waitingSince = now
		}
		t.policy = next
	})
	s.configureSlave(q.slave, next.silence)
}

// sourceOf returns the name of the configured log that a log belongs to.
func sourceOf(log *configs.Log) geo.LogName {
	if target, isDelayed := log.Awaited(); isDelayed {
		return target
	}
	return log.Name
}

// position is a report as the brokers of a cluster exchange it.
type position struct {
	Stream  string     `json:"stream"`
	Region  geo.Region `json:"region"`
	Last    geo.Offset `json:"last"`
	Opening bool       `json:"opening,omitempty"`
	Flushed bool       `json:"flushed,omitempty"`
	// Relayed replaces Stream for a log of another origin.
	Relayed string `json:"relayed,omitempty"`
	Relays  uint8  `json:"relays,omitempty"`
}

// Progress receives the position of a replica from the source of its link. It does not block.
func (s *Service) Progress(p mirror.Progress) {
	if p.Log.Origin != s.region {
		s.relay(p)
		return
	}
	if !s.isConfirmable(p.Log) {
		return
	}
	q := s.queueOf(p.Log)
	if slices.Contains(s.Config.Broker.Nodes, string(p.Region)) {
		q = q.slave
	}
	if !q.Enabled() {
		return
	}
	conn := s.conn.Load()
	if conn == nil {
		q.observe(report{region: p.Region, last: p.Last, opening: p.Opening, flushed: p.Flushed})
		return
	}
	data, _ := json.Marshal(position{Stream: p.Log.Stream(), Region: p.Region, Last: p.Last, Opening: p.Opening, Flushed: p.Flushed}) // plain data
	_ = conn.Publish(positionsSubject, data)                                                                                          // the next heartbeat repeats it
}

// relay passes a position in another origin's log to the link of that log, which may run on another broker.
func (s *Service) relay(p mirror.Progress) {
	log := s.Workers.Find(p.Log)
	if log == nil || !log.Current().Confirm.Enabled() {
		return
	}
	conn := s.conn.Load()
	if conn == nil || log.Leads.Load() {
		log.Link.Relay(p)
		return
	}
	data, _ := json.Marshal(position{Relayed: p.Log.Stream(), Region: p.Region, Last: p.Last, Flushed: p.Flushed, Relays: p.Relays})
	_ = conn.Publish(positionsSubject, data) // the next heartbeat repeats it
}

func (s *Service) receivePosition(m *nats.Msg) {
	var p position
	if json.Unmarshal(m.Data, &p) != nil {
		return
	}
	if id, err := geo.ParseCommitLog(p.Stream); err == nil {
		s.queueOf(id).observe(report{region: p.Region, last: p.Last, opening: p.Opening, flushed: p.Flushed})
		return
	}
	id, _ := geo.ParseCommitLog(p.Relayed) // no log has an invalid name
	if log := s.Workers.Find(id); log != nil && !log.IsOwn() {
		log.Link.Relay(mirror.Progress{Log: id, Region: p.Region, Last: p.Last, Flushed: p.Flushed, Relays: p.Relays})
	}
}

// Run follows the configuration and the other brokers of a cluster until ctx is cancelled.
func (s *Service) Run(ctx context.Context, conn *nats.Conn) error {
	if s.Role.SharesStreams() {
		sub, err := conn.Subscribe(positionsSubject, s.receivePosition)
		if err != nil {
			return fmt.Errorf("subscribe to the positions of replicas: %w", err)
		}
		defer func() { _ = sub.Unsubscribe() }() // fails only on a closed connection
		s.conn.Store(conn)
		for _, q := range s.allQueues() {
			q.expectReplicas()
		}
	}
	for {
		_, changed := s.Settings.Now()
		s.Reconfigure()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Read applies a record of any region's control log.
func (s *Service) Read(r control.Record) {
	var err error
	switch {
	case r.Kind == control.LogConfirmation:
		err = s.readState(r)
	case r.Kind == control.LogAdmitted && r.Region == s.region:
		err = s.readAdmission(r)
	}
	if err != nil {
		s.Log.Error("skipping an invalid record about confirmations", "key", r.Key, "error", err)
	}
}

// Await blocks until a message that geomq has itself published to one of this region's logs may be reported as stored.
// The broker does not hold back the acknowledgements of geomq's own connection. Await returns only the error of ctx.
func (s *Service) Await(ctx context.Context, id geo.CommitLog, offset geo.Offset) error {
	if !s.isConfirmable(id) {
		return nil
	}
	if err := s.AwaitSlave(ctx, id, offset); err != nil {
		return err
	}
	q := s.queueOf(id)
	for {
		event, _ := s.lastEvent(id)
		ok, changed := q.mayAcknowledge(offset, event.State == api.ConfirmAsynchronous)
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(recheckInterval):
		case <-ctx.Done():
			return fmt.Errorf("wait until other regions confirm offset %d of %s: %w", offset, id, context.Cause(ctx))
		}
	}
}

// Flush blocks until the acknowledgements that are held now have been sent or have timed out.
func (s *Service) Flush() {
	began := time.Now()
	for _, q := range s.allQueues() {
		q.slave.flush(began)
	}
	began = time.Now() // the slave has passed its acknowledgements on
	for _, q := range s.allQueues() {
		q.flush(began)
	}
}

// State reports whether other regions confirm the messages of one of this region's CommitLogs.
func (s *Service) State(id geo.CommitLog) (state serving.Confirmation) {
	q := s.find(id)
	if q == nil || !q.Enabled() {
		return state
	}
	q.inspect(func(t *tracker, now time.Time) {
		state.Async = t.allowsAsync(now)
		switch {
		case t.outage(now) == unreachable:
			state.Unreachable = t.explain(unreachable, now)
		case t.isSlow(now):
			state.Slow = fmt.Sprintf("other regions keep taking longer than %s to confirm its messages", t.Timeout)
		}
	})
	return state
}
