package cursors

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/consume/demand"
	"geomq/broker/server/jsapi"
	"geomq/dedupe"
	"geomq/geo"
)

// The methods in this file describe a cursor to geomq and to clients.

func (c *consumer) backlog() uint64 {
	c.reader.findLatest(c.cursor.Last())
	n := c.reader.pending(c.cursor.Last())
	if c.blockedAt > c.cursor.Last() { // its subject may be what is corrupt
		return max(n, 1)
	}
	return n
}

func (c *consumer) workload() demand.Load {
	return demand.Load{Pending: int64(c.backlog()), AckPending: int64(c.cursor.Open())}
}

func (c *consumer) state(now time.Time) Consumer {
	s := c.cursor.Settings()
	state := Consumer{
		Name: c.name, Marks: Marks{Life: s.Life, Turn: s.Turn}, Paused: s.Paused, Shut: c.part.cfg.Clients.Held(c.part.id, c.name),
		New: c.cursor.Sequence() == 0, Deliveries: c.cursor.Sequence(), Delivered: c.cursor.Last(),
		Open: c.cursor.Open(), Leased: c.cursor.InFlight() > 0, Waiting: c.pulls.present(now), Pending: c.backlog(), Active: c.deliveredAt,
		Limited: s.Limit > 0, Unreadable: c.blockedAt,
		Unconfirmed: c.part.gate.blocks(c, now),
	}
	if c.ackedAt.After(state.Active) {
		state.Active = c.ackedAt
	}
	return state
}

func (c *consumer) stamp() Stamp {
	stamp := Stamp{Load: c.load, Version: c.cursor.Version()}
	if !c.cursor.Settings().Paused {
		stamp.Backlog = c.backlog()
	}
	return stamp
}

func (c *consumer) acked(now time.Time) Acked {
	acked := Acked{Life: c.cursor.Settings().Life, Last: c.cursor.Last(), Deliveries: c.cursor.Sequence()}
	acked.Stored = geo.Range{First: c.part.source.first, Last: c.part.source.end}
	if processed := c.cursor.Processed(); len(processed) > 0 {
		acked.Processed = dedupe.Processed{Topics: c.reader.topics, Offsets: processed}
	}
	var held int64
	for offset, lease := range c.cursor.Ascending() {
		if lease.State == machine.Exhausted {
			acked.GivenUp = append(acked.GivenUp, offset)
			continue
		}
		acked.Open = append(acked.Open, offset)
		if lease.Since <= now.UnixNano() {
			held = max(held, lease.Since)
		}
	}
	if held > 0 {
		acked.Held = time.Unix(0, held)
	}
	return acked
}

// withConfig returns s with the settings in cfg. It applies JetStream's defaults and checks.
func withConfig(s machine.Settings, cfg ConsumerConfig) (machine.Settings, error) {
	normal := WithConfig(server.ConsumerConfig{MaxWaiting: s.MaxWaiting}, cfg)
	if err := Normalize(&normal, false); err != nil {
		return s, err
	}
	s.Topics = jsapi.Filters(&normal)
	s.AckWait = normal.AckWait
	s.Backoff = slices.Clone(normal.BackOff)
	s.MaxDeliver = normal.MaxDeliver
	s.MaxAckPending = normal.MaxAckPending
	s.MaxWaiting = normal.MaxWaiting
	s.Latest = cfg.Latest
	var requested server.ConsumerConfig
	_ = json.Unmarshal(cfg.Requested, &requested) // empty for a group that no application has configured
	return withFeatures(s, &requested), nil
}

// shownConfig returns the consumer's configuration in JetStream's format.
func (c *consumer) shownConfig() *server.ConsumerConfig {
	s := c.cursor.Settings()
	cfg := *c.config()
	if c.ofGroup() {
		cfg = WithMarks(server.ConsumerConfig{MaxWaiting: s.MaxWaiting}, Marks{Life: s.Life, Turn: s.Turn})
		cfg = WithConfig(cfg, ConsumerConfig{
			Name: c.name, Topics: s.Topics, AckWait: s.AckWait, Backoff: s.Backoff, MaxDeliver: s.MaxDeliver, MaxAckPending: s.MaxAckPending,
		})
	}
	if s.Paused {
		cfg.PauseUntil = indefinitePause(s.Created)
	}
	return &cfg
}

// floor returns the sequences through which all messages are acknowledged or exhausted.
func (c *consumer) floor() server.SequencePair {
	if offset, sequence, open := c.cursor.Floor(); open {
		return server.SequencePair{Consumer: sequence - 1, Stream: uint64(offset) - 1}
	}
	return server.SequencePair{Consumer: c.cursor.Sequence(), Stream: uint64(c.cursor.Last())}
}

func (c *consumer) info(now time.Time) *server.ConsumerInfo {
	floor := c.floor()
	info := &server.ConsumerInfo{
		Stream: c.part.name, Name: c.name, Created: c.cursor.Settings().Created, Config: c.shownConfig(), TimeStamp: now.UTC(),
		Delivered:     server.SequenceInfo{Consumer: c.cursor.Sequence(), Stream: uint64(c.cursor.Last()), Last: optionalTime(c.deliveredAt)},
		AckFloor:      server.SequenceInfo{Consumer: floor.Consumer, Stream: floor.Stream, Last: optionalTime(c.ackedAt)},
		NumAckPending: c.cursor.Open(), NumRedelivered: c.cursor.Redelivered(), NumPending: c.backlog(), PushBound: c.isBound(), PriorityGroups: c.priority.States(c.config()),
	}
	if !c.isPush() {
		info.NumWaiting = c.pulls.present(now)
	}
	if until := info.Config.PauseUntil; until != nil && until.After(now) {
		info.Paused = true
		info.PauseRemaining = until.Sub(now)
	}
	if !c.ofGroup() && c.part.cfg.Clients.Revoked(c.part.id, c.name) {
		info.Paused = true
	}
	if p := c.part; p.service.clustered() {
		info.Cluster = &server.ClusterInfo{Name: p.cfg.Region, Leader: p.cfg.Name}
	}
	return info
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC())
}

// export returns the cursor as a JetStream consumer in a backup.
func (c *consumer) export() server.SnapshotConsumerState {
	state := &server.ConsumerState{
		Delivered: server.SequencePair{Consumer: c.cursor.Sequence(), Stream: uint64(c.cursor.Last())}, AckFloor: c.floor(),
		Pending: map[uint64]*server.Pending{}, Redelivered: map[uint64]uint64{},
	}
	for offset, lease := range c.cursor.Leases() {
		if lease.State == machine.Exhausted {
			state.Redelivered[uint64(offset)] = lease.Deliveries
			continue
		}
		state.Pending[uint64(offset)] = &server.Pending{Sequence: lease.Sequence, Timestamp: max(lease.Since, int64(time.Second))}
		if lease.Deliveries > 1 {
			state.Redelivered[uint64(offset)] = lease.Deliveries - 1
		}
	}
	return server.SnapshotConsumerState{ConsumerConfig: c.shownConfig(), ConsumerState: state}
}
