package cursors

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors/machine"
	"geomq/geo"
	"geomq/geo/group"
)

// Stored has the cursors of a part by name, while no broker serves them.
type Stored map[string]*machine.Cursor

// identityOf returns the beginning of each snapshot. It distinguishes a part from an earlier one of the same name.
func identityOf(created time.Time) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(created.UnixNano()))
}

// DecodeStored decodes a snapshot and the later batches of the part that was created at that time. The result is empty if they
// belong to another part, and after an error.
func DecodeStored(created time.Time, batches [][]byte) (Stored, error) {
	stored := Stored{}
	identity := identityOf(created)
	if len(batches) == 0 || !bytes.HasPrefix(batches[0], identity) {
		return stored, nil
	}
	for i, data := range batches {
		if i == 0 {
			data = data[len(identity):]
		}
		if err := machine.Apply(stored, data); err != nil {
			return Stored{}, err
		}
	}
	return stored, nil
}

// Encode returns a snapshot for the part that was created at that time, or nil if there are no cursors.
func (s Stored) Encode(created time.Time) []byte {
	if len(s) == 0 {
		return nil
	}
	data := identityOf(created)
	for _, name := range slices.Sorted(maps.Keys(s)) {
		data = s[name].AppendState(data, name)
	}
	return data
}

// Import adds the cursor of a JetStream consumer that was created at that time. It replaces a cursor of that name, unless that was
// imported from the same consumer. The cursor of a group is paused.
func (s Stored) Import(created time.Time, c server.SnapshotConsumerState) error {
	name := cmp.Or(c.Name, c.Durable)
	state := snapshotOf(c.ConsumerState)
	if earlier := s[name]; earlier != nil && earlier.Settings().Created.Equal(created) {
		addAcks(earlier, state)
		return nil
	}
	cursor, err := cursorOf(created, new(ImportedConfig(*c.ConsumerConfig)), state)
	if err != nil {
		return fmt.Errorf("consumer %s: %w", name, err)
	}
	s[name] = cursor
	return nil
}

// snapshotOf is the inverse of consumer.export.
func snapshotOf(state *server.ConsumerState) group.Snapshot {
	s := group.Snapshot{Last: geo.Offset(state.Delivered.Stream), Sequence: state.Delivered.Consumer}
	for offset, pending := range state.Pending {
		s.Pending = append(s.Pending, group.Pending{Offset: geo.Offset(offset), Deliveries: state.Redelivered[offset] + 1, Since: time.Unix(0, pending.Timestamp)})
	}
	for offset, deliveries := range state.Redelivered {
		if state.Pending[offset] == nil { // the consumer has given up, and has counted that as a redelivery
			s.Pending = append(s.Pending, group.Pending{Offset: geo.Offset(offset), Deliveries: deliveries})
		}
	}
	slices.SortFunc(s.Pending, func(a, b group.Pending) int { return cmp.Compare(a.Offset, b.Offset) })
	return s
}

// cursorOf returns the cursor for a JetStream consumer.
func cursorOf(created time.Time, cfg *server.ConsumerConfig, state group.Snapshot) (_ *machine.Cursor, err error) {
	settings := machine.Settings{Created: created, MaxWaiting: cfg.MaxWaiting}
	if OfGroup(cfg) {
		marks := MarksOf(cfg)
		settings.Life = marks.Life
		settings.Turn = marks.Turn
		settings.Paused = true // until its worker has checked the assignment
		if settings, err = withConfig(settings, ConfigOf(cfg)); err != nil {
			return nil, err
		}
	} else {
		settings = withClient(settings, *cfg)
	}
	cursor := machine.New(settings)
	state.Pending = slices.DeleteFunc(state.Pending, func(p group.Pending) bool { return p.Offset > state.Last })
	cursor.Restore(state)
	cursor.TakeExhausted() // JetStream has sent their advisories
	return cursor, nil
}

// addAcks acknowledges the messages that are no longer pending in the state of the cursor's JetStream consumer.
func addAcks(cursor *machine.Cursor, state group.Snapshot) {
	pending := state.Pending.Offsets()
	for _, offset := range cursor.Below(state.Last + 1) {
		if _, open := slices.BinarySearch(pending, offset); !open {
			cursor.Ack(offset)
		}
	}
}

// geomq has paused JetStream consumers until these times: to import them, and because their team had lost its right to read.
var (
	importPause  = time.Date(2201, time.January, 1, 0, 0, 0, 0, time.UTC)
	revokedPause = time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC)
)

// ImportedConfig returns the settings of a JetStream consumer that its cursor keeps.
func ImportedConfig(cfg server.ConsumerConfig) server.ConsumerConfig {
	if OfGroup(&cfg) {
		return WithConfig(WithMarks(server.ConsumerConfig{MaxWaiting: cfg.MaxWaiting}, MarksOf(&cfg)), ConfigOf(&cfg))
	}
	if until := cfg.PauseUntil; until != nil && (until.Equal(importPause) || until.Equal(revokedPause)) {
		cfg.PauseUntil = nil
	}
	cfg.Metadata = maps.Clone(cfg.Metadata)
	maps.DeleteFunc(cfg.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, "_nats.") })
	return cfg
}
