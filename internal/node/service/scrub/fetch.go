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

// maxDifference limits the size of the entries of a block that are replaced, in bytes, because they are held in memory.
const maxDifference = 64 << 20

var errTooLarge = errors.New("too much of the block differs to be replaced in place")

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

// fetch tries the holders in turn until one has a copy of the block that matches the seal, and returns its entries that differ.
// s.digests must be those of the local copy.
func (s *Scrubber) fetch(ctx context.Context, seal geo.Seal) ([]entry.Entry, error) {
	problems := []error{}
	for _, holder := range s.cfg.Others() {
		if holder == s.cfg.Region {
			continue
		}
		entries, err := s.fetchFrom(ctx, holder, seal)
		if err == nil {
			return entries, nil
		}
		problems = append(problems, fmt.Errorf("%s: %w", holder, err))
	}
	if len(problems) == 0 {
		return nil, errors.New("there is no other holder to fetch it from")
	}
	return nil, errors.Join(problems...)
}

func (s *Scrubber) fetchFrom(ctx context.Context, holder geo.Region, seal geo.Seal) ([]entry.Entry, error) {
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
	case errors.As(err, &broken) && len(c.entries) == 0:
		return nil, errors.New("it has the same entries as the local copy: the seal itself may be corrupt")
	case errors.As(err, &broken):
		return nil, errors.New("its copy does not match the seal either")
	case err != nil:
		return nil, err
	}
	return c.entries, nil
}

// comparison collects the entries of a holder that differ from the local copy.
type comparison struct {
	local   *mirror.BlockDigests
	remote  mirror.BlockDigests
	hasher  entry.Hasher
	entries []entry.Entry
	size    int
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
		if c.size > maxDifference {
			return errTooLarge
		}
		c.entries = append(c.entries, e.Clone())
	}
	return nil
}
