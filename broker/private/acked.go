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

	"geomq/geo"
)

// JetStream's API tells how many entries a consumer has open, but not which. They
// are in the file in which the server keeps the consumer's state, written at most
// ten times a second and replaced as a whole.

// ErrAcked goes to readers of a consumer's state that this version can't read, as of
// another nats-server. Positions stay in their region then.
var ErrAcked = errors.New("unreadable state of a consumer")

// Acked is what a consumer's members have done: everything up to Last but what is
// Open, or was GivenUp. It is behind by 100 ms at most. Both ascend.
type Acked struct {
	Last geo.Offset
	Open []geo.Offset // delivered and not acknowledged
	// Held is when a member last asked for more time for one of Open, or else when the newest of
	// them was stored: the server writes that down for a delivery. It is to the second, and zero where
	// none is open but what members put off beyond the ack wait.
	Held time.Time
	// GivenUp was delivered as often as it may be. It stays here until AckGivenUp, or
	// until the log no longer has it.
	GivenUp []geo.Offset
	// Deliveries counts deliveries, including repeated ones, since the consumer was created or reset.
	Deliveries uint64
}

// Undone is what is Open or GivenUp, ascending.
func (a *Acked) Undone() []geo.Offset {
	if len(a.GivenUp) == 0 {
		return a.Open
	}
	undone := slices.Concat(a.Open, a.GivenUp)
	slices.Sort(undone)
	return undone
}

// Stamp tells whether a consumer's state may be another one.
type Stamp struct {
	at   time.Time
	size int64
}

// AckedStamp changes when ReadAcked does, for the consumer of that name of the stream in folder.
// It costs next to nothing.
func AckedStamp(folder, name string) Stamp {
	info, err := os.Stat(ackedFile(folder, name))
	if err != nil {
		return Stamp{}
	}
	return Stamp{info.ModTime(), info.Size()}
}

// ReadAcked reads how far a consumer is. One to which nothing has happened yet has done
// nothing, nor has one whose state a power cut took: the server begins anew with an empty file.
func ReadAcked(folder, name string) (Acked, error) {
	b, err := os.ReadFile(ackedFile(folder, name))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(b) == 0 {
		return Acked{}, nil
	}
	if err != nil {
		return Acked{}, err
	}
	return parseAcked(b)
}

// EmptyTorn empties the state of a consumer if it is damaged: the server would not load the
// consumer, nor let it be made again. No server may run. A state in another server's form stays.
func EmptyTorn(folder, name string) error {
	b, err := os.ReadFile(ackedFile(folder, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || len(b) > 1 && b[0] == ackedMagic && b[1] != ackedVersion {
		return err
	}
	if _, err := parseAcked(b); err == nil {
		return nil
	}
	return os.Truncate(ackedFile(folder, name), 0)
}

func ackedFile(folder, name string) string { return filepath.Join(folder, "obs", name, "o.dat") }

const (
	ackedMagic   = 22
	ackedVersion = 2
	// mostOpen is more than any consumer may have open.
	mostOpen = 1 << 20
)

// parseAcked reads, as variable-length numbers behind two bytes: the acknowledged
// floor as the consumer and the stream count it, what was delivered last likewise, and
// the number of open entries; where there are any, the time of writing in seconds, and
// for each its offset above the floor, its delivery above the floor, and how long ago that
// was. The number of repeated entries follows, and for each its offset above the floor and
// a count; an entry is taken out there when it is acknowledged.
func parseAcked(b []byte) (Acked, error) {
	if len(b) < 2 || b[0] != ackedMagic || b[1] != ackedVersion {
		return Acked{}, fmt.Errorf("%w: it is of no form that is known here", ErrAcked)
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
	deliveries, last, count := next(), next(), next()
	if len(b) == 0 || last < floor || count > mostOpen {
		return Acked{}, fmt.Errorf("%w: it ends too early, or contradicts itself", ErrAcked)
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
		return Acked{}, fmt.Errorf("%w: it ends within its %d open entries", ErrAcked, count)
	}
	givenUp := map[uint64]bool{}
	for range next() {
		seq := floor + next() // a sum that overflows is meant to: it may lie below
		if len(b) == 0 {
			return Acked{}, fmt.Errorf("%w: it ends within its repeated entries", ErrAcked)
		}
		if next(); !open[seq] {
			givenUp[seq] = true
		}
	}
	return Acked{Last: geo.Offset(last), Open: sortedOffsets(open), Held: held, GivenUp: sortedOffsets(givenUp), Deliveries: deliveries}, nil
}

// signed is a number whose lowest bit is its sign, as encoding/binary writes them.
func signed(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// sortedOffsets are the keys of a map of sequences.
func sortedOffsets[V any](sequences map[uint64]V) []geo.Offset {
	offsets := make([]geo.Offset, 0, len(sequences))
	for seq := range sequences {
		offsets = append(offsets, geo.Offset(seq))
	}
	slices.Sort(offsets)
	return offsets
}
