package parttest

import (
	"errors"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// Part is an implementation's copy of a part.
type Part interface {
	// Append stores entries with their times. The offsets between them are holes.
	Append(entries []entry.Entry) error
	Delete(offsets geo.Ranges) error
	Trim(first geo.Offset) error
	Open() (part.Store, error)
	// Remove closes the part's Stores.
	Remove() error
}

// Run tests the Stores of empty parts, which create returns one at a time.
//
// The extent of its parts always begins with an entry, because an implementation may leave a hole there out of the extent.
func Run(t *testing.T, create func(replica bool) (Part, error)) {
	rapid.Check(t, func(t *rapid.T) {
		m := &Model{Replica: rapid.Bool().Draw(t, "replica")}
		h := history{
			Model:   m,
			random:  rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)),
			variety: rapid.SampledFrom([]int{3, 1000}).Draw(t, "variety"),
		}
		steps := rapid.IntRange(0, 8).Draw(t, "steps")
		var err error
		if h.part, err = create(m.Replica); err != nil {
			t.Fatal(err)
		}
		if h.store, err = h.part.Open(); err != nil {
			t.Fatal(err)
		}
		err = h.run(steps)
		if err := errors.Join(err, h.remove()); err != nil {
			t.Fatal(err)
		}
	})
}

type history struct {
	*Model
	random  *rand.Rand
	variety int
	part    Part
	store   part.Store
}

func (h *history) run(steps int) error {
	if err := h.Check(h.store, h.random); err != nil {
		return err
	}
	for range steps {
		step := h.append
		if len(h.Entries) > 0 {
			step = []func() error{h.append, h.append, h.delete, h.trim}[h.random.IntN(4)]
		}
		if err := step(); err != nil {
			return err
		}
		if err := h.Check(h.store, h.random); err != nil {
			return err
		}
	}
	return nil
}

func (h *history) append() error {
	entries := make([]entry.Entry, 1<<h.random.IntN(9))
	offset := h.Last
	for i := range entries {
		offset++
		if len(h.Entries)+i > 0 && h.random.IntN(50) == 0 {
			offset += 1 << h.random.IntN(12)
		}
		entries[i] = RandomEntry(h.random, offset, h.variety)
		if h.Replica {
			entries[i].Kept += 5e6
		}
	}
	appended := h.store.Appended()
	if sys.IsClosed(appended) {
		return errors.New("the channel of Appended is closed before the next entry")
	}
	h.Append(entries)
	if err := h.part.Append(entries); err != nil {
		return err
	}
	if !sys.IsClosed(appended) {
		return errors.New("the channel of Appended is open after the next entry")
	}
	return nil
}

func (h *history) delete() error {
	afterFirst := geo.Range{First: h.Trimmed + 2, Last: h.Last}
	offsets := geo.Union(geo.Ranges{h.RandomRange(h.random), h.RandomRange(h.random)}).Intersect(afterFirst)
	h.Delete(offsets)
	return h.part.Delete(offsets)
}

func (h *history) trim() error {
	first := h.Last + 1
	if h.random.IntN(8) > 0 {
		first = h.Entries[h.random.IntN(len(h.Entries))].Offset
	}
	h.Trim(first)
	return h.part.Trim(first)
}

func (h *history) remove() error {
	if sys.IsClosed(h.store.Closed()) {
		return errors.New("the channel of Closed is closed before the removal")
	}
	if err := h.part.Remove(); err != nil {
		return err
	}
	if !sys.IsClosed(h.store.Closed()) {
		return errors.New("the channel of Closed is open after the removal")
	}
	readErr := h.store.Read(everything, part.Canonical, func(*entry.Entry) bool { return true })
	batchErr := h.store.ReadBatch(1, 1<<10, &part.Batch{})
	if !errors.Is(readErr, part.ErrClosed) || !errors.Is(batchErr, part.ErrClosed) {
		return errors.Join(errors.New("a read after the removal does not fail with ErrClosed"), readErr, batchErr)
	}
	return nil
}
