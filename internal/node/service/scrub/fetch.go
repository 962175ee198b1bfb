package scrub

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

// fetchTimeout limits the wait for the next entries of a block. Under a rate limit, the whole block may take longer.
const fetchTimeout = 2 * time.Minute

// Fetcher fetches entries from other holders.
type Fetcher interface {
	// Fetch passes the holder's entries in r to each, in offset order. They are valid only during the call.
	Fetch(ctx context.Context, holder geo.Region, r geo.Range, each func([]entry.Entry) error) error
}

// Links is a Fetcher that uses the link protocol.
type Links struct {
	Log       geo.CommitLog
	To        geo.Region // the local region
	Held      mirror.HeldLog
	Dialer    mirror.Dialer
	Codec     mirror.Codec
	Heartbeat time.Duration
}

// Fetch implements Fetcher.
func (l Links) Fetch(ctx context.Context, holder geo.Region, r geo.Range, each func([]entry.Entry) error) error {
	return mirror.Fetch(ctx, mirror.FetchConfig{
		Log: l.Log, Held: l.Held, Holder: holder, To: l.To, Dialer: l.Dialer, Range: r, Codec: l.Codec, Heartbeat: l.Heartbeat,
	}, each)
}

// fetch tries the holders in turn until one has a copy of the block that matches the seal. s.digests must be those of
// the local copy.
func (s *Scrubber) fetch(ctx context.Context, seal geo.Seal, broken *mirror.BlockError) (*Patch, error) {
	problems := []error{}
	for _, holder := range s.cfg.Others() {
		if holder == s.cfg.Region {
			continue
		}
		patch, err := s.fetchFrom(ctx, holder, seal)
		if err == nil {
			patch.Block = seal.Block
			patch.Kind = broken.Kind
			patch.From = holder
			return patch, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w", holder, err))
	}
	if len(problems) == 0 {
		return nil, errors.New("there is no other holder to fetch it from")
	}
	return nil, errors.Join(problems...)
}

func (s *Scrubber) fetchFrom(ctx context.Context, holder geo.Region, seal geo.Seal) (*Patch, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(fetchTimeout, cancel)
	defer stalled.Stop()
	c := comparison{local: s.digests}
	c.remote.Begin(seal.Block)
	take := func(entries []entry.Entry) error {
		stalled.Reset(fetchTimeout)
		return c.take(entries)
	}
	if err := s.cfg.Fetcher.Fetch(ctx, holder, mirror.Due(seal), take); err != nil {
		return nil, err
	}
	err := s.reader.Compare(ctx, seal, &c.remote)
	var broken *mirror.BlockError
	switch {
	case errors.As(err, &broken) && broken.Kind == mirror.Missing:
		return nil, fmt.Errorf("it is also missing %d entries of the block", broken.Missing.Len())
	case errors.As(err, &broken) && len(c.patch.Entries) == 0:
		return nil, errors.New("it has the same entries as the local copy: the seal itself may be corrupt")
	case errors.As(err, &broken):
		return nil, errors.New("its copy does not match the seal either")
	case err != nil:
		return nil, err
	}
	return c.finish(seal.Block), nil
}

// comparison collects the entries of a holder that differ from the local copy.
type comparison struct {
	local  *mirror.BlockDigests
	remote mirror.BlockDigests
	hasher entry.Hasher
	patch  Patch
	size   int
}

func (c *comparison) take(entries []entry.Entry) error {
	for i := range entries {
		e := &entries[i]
		digest := c.hasher.Entry(e)
		c.remote.Set(e.Offset, digest)
		if local, ok := c.local.At(e.Offset); ok && local == digest {
			continue
		}
		c.size += e.Size()
		if c.size > maxPatch {
			return ErrLarge
		}
		c.patch.Entries = append(c.patch.Entries, e.Clone())
	}
	return nil
}

// finish adds the offsets that have an entry only in the local copy.
func (c *comparison) finish(block geo.Block) *Patch {
	r := block.Range()
	for o := r.First; o <= r.Last; o++ {
		_, here := c.local.At(o)
		if _, there := c.remote.At(o); here && !there {
			c.patch.Drop = append(c.patch.Drop, o)
		}
	}
	return &c.patch
}
