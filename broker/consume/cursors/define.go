package cursors

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/group"
)

// The metadata of a cursor that backs a local consumer of a whole log: the ID of its broker, and the namespace of its stream.
const (
	MetaOwner  = "geomq.owner"
	MetaStream = "geomq.stream"
)

// Definition is a client's request to create or update a consumer.
type Definition struct {
	// Config has a name, and has passed Normalize.
	Config server.ConsumerConfig `json:"config"`
	Action server.ConsumerAction `json:"action,omitempty"`
	// Resume, if not nil, replaces the deliver policy.
	Resume *Resume `json:"resume,omitempty"`
}

// Resume describes where a consumer continues.
type Resume struct {
	Position
	// Latest is the offset up to which it delivers only the last message of each subject, or 0.
	Latest geo.Offset `json:"latest,omitempty"`
}

// Normalize fills in the defaults of a consumer's configuration, and checks it, as the server does.
func Normalize(cfg *server.ConsumerConfig, pedantic bool) *server.ApiError {
	return private.NormalizeConsumer(cfg, pedantic)
}

// CheckUpdate returns the server's error if a consumer cannot be changed from one normalized configuration to another. The caller
// must check that a push consumer which moves to another subject has no subscriber.
func CheckUpdate(old, next server.ConsumerConfig) *server.ApiError {
	return private.CheckConsumerUpdate(old, next)
}

// MustStore reports whether a client's consumer outlives its broker.
func MustStore(cfg *server.ConsumerConfig) bool {
	return cfg.Durable != "" || (!cfg.MemoryStorage && !cfg.Direct)
}

// withClient returns s with the settings of a client's consumer.
func withClient(s machine.Settings, cfg server.ConsumerConfig) machine.Settings {
	cfg.Metadata = maps.Clone(cfg.Metadata)
	delete(cfg.Metadata, metaLife) // it would pass for a group
	s.Topics = jsapi.Filters(&cfg)
	s.AckWait = cfg.AckWait
	s.Backoff = cfg.BackOff
	s.MaxDeliver = cfg.MaxDeliver
	s.MaxWaiting = cfg.MaxWaiting
	s.MaxAckPending = cfg.MaxAckPending
	if s.MaxAckPending < 0 {
		s.MaxAckPending = group.MaxAckPending
	}
	text, _ := json.Marshal(&cfg) // cannot fail: it was decoded from JSON
	s.Client = string(text)
	return withFeatures(s, &cfg)
}

// withFeatures returns s with those settings of cfg that the cursor of a group takes from its application.
func withFeatures(s machine.Settings, cfg *server.ConsumerConfig) machine.Settings {
	s.ReplayOriginal = cfg.ReplayPolicy == server.ReplayOriginal
	s.SamplePercent, _ = strconv.Atoi(strings.TrimSuffix(cfg.SampleFrequency, "%")) // it is valid or empty
	return s
}

// clientConfigOf is the inverse of withClient. It returns nil for a group.
func clientConfigOf(s *machine.Settings) *server.ConsumerConfig {
	if s.Client == "" {
		return nil
	}
	cfg := new(server.ConsumerConfig)
	_ = json.Unmarshal([]byte(s.Client), cfg) // withClient has encoded it
	return cfg
}

// define creates or updates a client's consumer. c is nil if there is none.
func (p *leader) define(c *consumer, d *Definition, now time.Time) (*consumer, error) {
	backing := d.Config.Metadata[MetaStream]
	switch {
	case !p.cfg.Stores.Leads(p.id): // its start may depend on entries that only a successor has
		return nil, ErrNoLeader
	case c == nil && d.Action == server.ActionUpdate:
		return nil, server.NewJSConsumerDoesNotExistError()
	case c == nil:
	case c.ofGroup():
		return nil, ErrGroup
	case backing == "" || c.client.Metadata[MetaStream] != backing: // otherwise an earlier local consumer has left it behind
		return c, c.update(d, now)
	}
	start := d.Resume
	if start == nil {
		var err error
		if start, err = p.source.startOf(&d.Config); err != nil {
			return nil, err
		}
	}
	cursor := machine.New(withClient(machine.Settings{Created: now.UTC(), Latest: start.Latest}, d.Config))
	cursor.Restore(group.Snapshot{Last: start.Offset, Sequence: start.Sequence})
	c = p.install(d.Config.Name, cursor)
	c.stored = MustStore(c.client)
	c.adviseAction(server.JSAdvisoryConsumerCreatedPre, server.CreateEvent)
	c.adviseRequestedPause(now)
	return c, nil
}

func (c *consumer) update(d *Definition, now time.Time) error {
	cfg := d.Config
	cfg.PauseUntil = c.client.PauseUntil // as in JetStream
	settings := withClient(*c.cursor.Settings(), cfg)
	c.activeAt = now
	switch {
	case settings.Client == c.cursor.Settings().Client:
		return nil
	case d.Action == server.ActionCreate:
		return server.NewJSConsumerAlreadyExistsError()
	}
	if err := CheckUpdate(*c.client, cfg); err != nil {
		return err
	}
	if cfg.DeliverSubject != c.client.DeliverSubject && c.isBound() {
		return server.NewJSConsumerNameExistError()
	}
	if cfg.PriorityPolicy != c.client.PriorityPolicy {
		c.priority.Unpin("", "")
	}
	c.configure(settings)
	c.unbindSubscriber()
	c.stored = c.stored || MustStore(c.client)
	return nil
}

// startOf returns where a deliver policy begins.
func (s *source) startOf(cfg *server.ConsumerConfig) (*Resume, error) {
	start := new(Resume)
	switch cfg.DeliverPolicy {
	case server.DeliverNew:
		start.Offset = s.end
	case server.DeliverByStartSequence:
		start.Offset = geo.Offset(cfg.OptStartSeq - 1)
	case server.DeliverLastPerSubject:
		start.Latest = s.end
	case server.DeliverLast:
		last, err := s.log.Last(jsapi.Filters(cfg))
		if err != nil {
			return nil, err
		}
		if damaged, _ := s.log.Damaged(0); last == 0 && len(damaged) > 0 { // any of them may be the only match
			last = damaged[0].First
		}
		start.Offset = cmp.Or(last, s.end+1) - 1
	case server.DeliverByStartTime:
		start.Offset = s.beforeDamage(s.log.OffsetAt(*cfg.OptStartTime) - 1)
	}
	start.Offset = max(start.Offset, s.first-1)
	return start, nil
}

// beforeDamage moves the result of a search before the damaged offsets that end there, because the search could not examine them.
func (s *source) beforeDamage(offset geo.Offset) geo.Offset {
	damaged, _ := s.log.Damaged(0) // on failure the search has failed too
	for _, r := range damaged {
		if r.Contains(offset) {
			return r.First - 1
		}
	}
	return offset
}

// takeOver adds the cursors that the previous leader had in memory, unless their names are in use again.
func (p *leader) takeOver(encoded []byte) error {
	cursors := map[string]*machine.Cursor{}
	if err := machine.Apply(cursors, encoded); err != nil {
		return err
	}
	for name, cursor := range cursors {
		if p.consumers[name] == nil {
			p.install(name, cursor)
		}
	}
	return nil
}

var errNotConvertible = errors.New("only a pull consumer with explicit acknowledgements can become a group's")

// convert turns a client's consumer into a group's, which is paused. It keeps its state and its waiting requests.
func (c *consumer) convert(cfg ConsumerConfig, marks Marks) error {
	if c.isPush() || c.client.AckPolicy != server.AckExplicit {
		return errNotConvertible
	}
	old := c.cursor.Settings()
	settings, err := withConfig(machine.Settings{Created: old.Created, MaxWaiting: old.MaxWaiting, Life: marks.Life, Turn: marks.Turn, Paused: true}, cfg)
	if err != nil {
		return err
	}
	c.configure(settings)
	c.stored = true
	return nil
}
