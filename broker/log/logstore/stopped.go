package logstore

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"geomq/broker/log/part"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
)

// Stopped reads the logs and journals of a broker that is not running. It is not safe for concurrent use.
type Stopped struct {
	*engine.Stopped
	definitions definitionCache
}

// OpenStopped opens a data directory for reading, and changes no file. The caller must keep brokers out of it.
func OpenStopped(data string) (*Stopped, error) {
	e, err := engine.OpenStopped(Dir(data))
	if err != nil {
		return nil, err
	}
	for id, p := range e.Parts {
		if !engine.IsAuxiliary(id) && !isLog(&p.Info) { // its creation was interrupted
			delete(e.Parts, id)
		}
	}
	return &Stopped{Stopped: e}, nil
}

// Streams lists the logs, views, seals and journals by the names of their streams.
func (s *Stopped) Streams() []string { return streamsOf(slices.Collect(maps.Keys(s.Parts))) }

// Describe describes one of the Streams. uncommitted is as in shard.StoppedPart.
func (s *Stopped) Describe(stream string) (d Description, uncommitted geo.Range, _ error) {
	p, exists := s.Parts[partOf(stream)]
	if !exists {
		return d, uncommitted, fmt.Errorf("%s: %w", stream, part.ErrNoCopy)
	}
	d = Description{Config: AuxiliaryConfig(stream), Created: p.Created.UTC(), Extent: p.Entries.Extent()}
	if engine.IsAuxiliary(p.ID) {
		return d, p.Uncommitted, nil
	}
	definition, err := s.definitions.of(&p.Info)
	if err != nil {
		return d, uncommitted, err
	}
	d.Config = *definition
	return d, p.Uncommitted, nil
}

// Entries yields the canonical entries in r of one of the Streams. It passes holes. At damage it yields a *part.HoleError, and
// continues. Any other error ends the sequence.
func (s *Stopped) Entries(ctx context.Context, stream string, r geo.Range) Messages {
	return func(yield func(*entry.Entry, error) bool) {
		stored := s.Parts[partOf(stream)].Entries
		batch := part.Batch{Sequential: true}
		for rest := r; rest.Len() > 0 && !batch.End; {
			if ctx.Err() != nil {
				yield(nil, context.Cause(ctx))
				return
			}
			if err := stored.ReadBatch(rest.First, readBytes, &batch); err != nil {
				yield(nil, err)
				return
			}
			if !yieldBatch(&batch, rest, yield) {
				return
			}
			if n := len(batch.Entries); n > 0 {
				rest.First = batch.Entries[n-1].Offset + 1
			}
		}
	}
}

// yieldBatch yields the entries and the damage of a batch that are in r, in ascending order.
func yieldBatch(batch *part.Batch, r geo.Range, yield func(*entry.Entry, error) bool) bool {
	holes := batch.Holes
	yieldDamage := func(before geo.Offset) bool {
		for ; len(holes) > 0 && holes[0].Offsets.First < before; holes = holes[1:] {
			damaged := holes[0].Offsets.Intersect(r)
			if holes[0].Corrupt && damaged.Len() > 0 && !yield(nil, &part.HoleError{Offsets: damaged, Corrupt: true}) {
				return false
			}
		}
		return true
	}
	for i := range batch.Entries {
		e := &batch.Entries[i]
		if e.Offset > r.Last {
			break
		}
		if !yieldDamage(e.Offset) || !yield(e, nil) {
			return false
		}
	}
	return yieldDamage(r.Last + 1)
}
