package copies

import (
	"context"
	"errors"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror/verify"
)

// Verification is the result for one CommitLog.
type Verification struct {
	verify.Report
	// Sides holds each version of the first differing entry.
	Sides []Side `json:"first_difference,omitempty"`
	// Scrubbed says when the sealed blocks of each copy were last scrubbed. Only a quick verification sets it.
	Scrubbed []ScrubbedRange `json:"scrubbed,omitempty"`
	// Brokers lists all copies, and says which were read.
	Brokers []BrokerCopy `json:"brokers,omitempty"`
}

// Side is one side's version of a differing entry.
type Side struct {
	Regions []geo.Region `json:"regions"`
	Origin  bool         `json:"origin"`
	// Entry is nil if the side has none or it could not be read. Problem then has the reason.
	Entry   *api.EntryView `json:"entry"`
	Problem string         `json:"problem,omitempty"`
}

// Depth selects what Verify reads.
type Depth int

const (
	// Leaders reads the entries of one copy in each region.
	Leaders Depth = iota
	// Seals compares the stored seals of those copies, and reads only the entries that are unsealed or known to be damaged.
	Seals
	// AllBrokers reads the entries of every copy.
	AllBrokers
)

// Verify compares the copies. It does not set Sides.
func (l *Log) Verify(ctx context.Context, depth Depth, progress func(done, total uint64)) (v Verification, err error) {
	switch depth {
	case Leaders:
		v.Report, err = verify.Verify(ctx, l.ID, l.holders, progress)
	case Seals:
		v.Report, err = verify.Quick(ctx, l.ID, l.holders, l.damaged(), progress)
		v.Scrubbed = l.scrubbed(&v.Report)
	case AllBrokers:
		v.Report, err = verify.Verify(ctx, l.ID, l.brokerHolders(), progress)
	}
	v.Brokers = l.coverage(&v.Report)
	return v, err
}

// damaged returns the offsets that any region reports as corrupt or missing.
func (l *Log) damaged() (damaged geo.Ranges) {
	for i := range l.copies {
		damaged = geo.Union(damaged, l.copies[i].Damaged, l.copies[i].Lacking)
	}
	return damaged
}

// Sides reads the first differing entry of r from one region of each side. describe formats the error of a failed read.
func (l *Log) Sides(ctx context.Context, r *verify.Report, describe func(error) string) []Side {
	for _, d := range r.Differences {
		if d.First == 0 {
			continue
		}
		var sides []Side
		for _, s := range d.Sides {
			sides = append(sides, l.readSide(ctx, s, d.First, describe))
		}
		return sides
	}
	return nil
}

func (l *Log) readSide(ctx context.Context, s verify.Side, offset geo.Offset, describe func(error) string) Side {
	side := Side{Regions: s.Regions, Origin: s.Origin}
	at := slices.IndexFunc(s.Regions, func(r geo.Region) bool { return l.nodes[r] != nil })
	switch {
	case at < 0 && s.Digest == "":
		side.Problem = "no entry"
		return side
	case at < 0:
		side.Problem = "only a leader's entry can be shown"
		return side
	}
	entry, err := l.nodes[s.Regions[at]].Entry(ctx, l.ID.Stream(), offset)
	switch {
	case err == nil:
		side.Entry = &entry
	case errors.Is(err, api.ErrNotFound) && s.Digest == "":
		side.Problem = "no entry"
	default:
		side.Problem = describe(err)
	}
	return side
}
