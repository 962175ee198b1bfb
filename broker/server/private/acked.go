package private

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
)

// The JetStream API reports how many entries a consumer has unacknowledged, but not which. They are in the consumer's
// state file, which the server replaces atomically at most ten times a second.

// ErrAcked is returned for a consumer state in an unknown format, as from another nats-server version. The consumer
// then cannot be adopted.
var ErrAcked = errors.New("unreadable consumer state")

// Acked is a consumer's acknowledgement state, at most 100 ms old. Every offset up to Last is acknowledged, except
// those in Open and GivenUp, which are sorted.
type Acked struct {
	// Life is the incarnation with which a cursor is marked. It is 0 for a JetStream consumer.
	Life uint64
	Last geo.Offset
	Open []geo.Offset // delivered and not acknowledged
	// Held is the time of the last in-progress ack for an entry in Open, or else the storage time of the newest one,
	// which the server records for a delivery. Its resolution is one second. It is zero if all open entries have been
	// delayed beyond the ack wait.
	Held time.Time
	// GivenUp lists the entries that have reached the delivery limit. They remain until AckGivenUp, or until the log
	// removes them.
	GivenUp []geo.Offset
	// Deliveries counts deliveries, including repeated ones, since the consumer was created or reset.
	Deliveries uint64
	// Stored is the extent of the log at the time of this state. Only a cursor reports it.
	Stored geo.Range
	// Processed has the messages that members have acknowledged. Only a cursor reports it, once it has delivered a message with an ID.
	Processed dedupe.Processed `json:",omitzero"`
}

// Undone returns the sorted union of Open and GivenUp.
func (a *Acked) Undone() []geo.Offset {
	if len(a.GivenUp) == 0 {
		return a.Open
	}
	undone := slices.Concat(a.Open, a.GivenUp)
	slices.Sort(undone)
	return undone
}

// ReadAcked reads a consumer's state. It is empty for an unused consumer, and for one whose file a power failure
// emptied, which the server also treats as new.
func ReadAcked(dir, name string) (Acked, error) {
	b, err := os.ReadFile(ackedFile(dir, name))
	emptied := err == nil && len(b) == 0
	if emptied || errors.Is(err, fs.ErrNotExist) {
		return Acked{}, nil
	}
	if err != nil {
		return Acked{}, err
	}
	return parseAcked(b)
}

// ResetCorrupt truncates a consumer's state file if it is corrupt, because the server would neither load the consumer
// nor let it be recreated. No server may be running. A file of another format version is kept.
func ResetCorrupt(dir, name string) error {
	b, err := os.ReadFile(ackedFile(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	otherVersion := len(b) > 1 && b[0] == ackedMagic && b[1] != ackedVersion
	if otherVersion {
		return nil
	}
	if _, err := parseAcked(b); err == nil {
		return nil
	}
	return os.Truncate(ackedFile(dir, name), 0)
}

func ackedFile(dir, name string) string { return filepath.Join(dir, "obs", name, "o.dat") }

const (
	ackedMagic   = 22
	ackedVersion = 2
	// maxOpen exceeds the unacknowledged entries of any consumer.
	maxOpen = 1 << 20
)

// parseAcked decodes a state file. Two header bytes are followed by varints:
//
//   - the ack floor and the last delivery, each as consumer and stream sequence
//   - the number of pending entries and, if there are any, the write time in seconds
//   - for each pending entry: its offset and delivery relative to the floor, and its age
//   - the number of redelivered entries
//   - for each of those: its offset relative to the floor, and a count
//
// An entry leaves the redelivered list when it is acknowledged.
func parseAcked(b []byte) (Acked, error) {
	if len(b) < 2 || b[0] != ackedMagic || b[1] != ackedVersion {
		return Acked{}, fmt.Errorf("%w: unknown format", ErrAcked)
	}
	b = b[2:]
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			b = nil
			return 0
		}
		b = b[n:]
		return v
	}
	next()
	floor := next()
	deliveries := next()
	last := next()
	count := next()
	if len(b) == 0 || last < floor || count > maxOpen {
		return Acked{}, fmt.Errorf("%w: it is truncated or inconsistent", ErrAcked)
	}
	open := make(map[uint64]bool, count)
	var written int64
	var held time.Time
	if count > 0 {
		written = signed(next())
	}
	for range count {
		seq := floor + next()
		next()
		if ago := signed(next()); ago >= 0 && written-ago > held.Unix() {
			held = time.Unix(written-ago, 0)
		}
		open[seq] = true
	}
	if len(b) == 0 || uint64(len(open)) != count {
		return Acked{}, fmt.Errorf("%w: it is truncated within its %d pending entries", ErrAcked, count)
	}
	givenUp := map[uint64]bool{}
	for range next() {
		seq := floor + next() // overflow is intended: the offset may be below the floor
		if len(b) == 0 {
			return Acked{}, fmt.Errorf("%w: it is truncated within its redelivered entries", ErrAcked)
		}
		next()
		if !open[seq] {
			givenUp[seq] = true
		}
	}
	return Acked{
		Last: geo.Offset(last), Open: sortedOffsets(open), Held: held, GivenUp: sortedOffsets(givenUp), Deliveries: deliveries,
	}, nil
}

// signed decodes a zigzag-encoded varint value.
func signed(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// sortedOffsets returns the sorted keys of a map of sequences.
func sortedOffsets[V any](sequences map[uint64]V) []geo.Offset {
	offsets := make([]geo.Offset, 0, len(sequences))
	for seq := range sequences {
		offsets = append(offsets, geo.Offset(seq))
	}
	slices.Sort(offsets)
	return offsets
}
