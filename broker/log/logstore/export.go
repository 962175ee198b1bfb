package logstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/sys"
)

const (
	// catchUpInterval is how often an export polls a copy that is behind its leader.
	catchUpInterval = 20 * time.Millisecond
	// ConversionJournal coordinates the brokers while they convert their data. It is not exported.
	ConversionJournal = "CONVERSION"
)

// Description presents a part as a stream.
type Description struct {
	Config  server.StreamConfig
	Created time.Time
	// Extent is that of the leader.
	Extent part.Extent
}

// Exports lists the streams of which this broker has a copy.
func (s *Store) Exports() []string {
	if e := s.engine.Load(); e != nil {
		return streamsOf(e.Parts())
	}
	return nil
}

// streamsOf leaves out the parts that concern only the present brokers.
func streamsOf(ids []geo.CommitLog) (names []string) {
	for _, id := range ids {
		if id != definitionsID && id != engine.Auxiliary(ownPrefix+ConversionJournal) {
			names = append(names, streamOf(id))
		}
	}
	return names
}

// Describe describes one of the Exports. If there is none of that name, the error is part.ErrNoCopy or has jsapi.CodeStreamNotFound.
func (s *Store) Describe(ctx context.Context, stream string) (Description, error) {
	id := partOf(stream)
	if _, err := s.Open(id); err != nil {
		return Description{}, err
	}
	have, err := s.read(ctx, engine.Query{Part: id})
	if err != nil {
		return Description{}, err
	}
	d := Description{Created: have.Created.UTC(), Extent: have.Extent}
	if engine.IsAuxiliary(id) {
		d.Config = AuxiliaryConfig(stream)
		if have.Term > 0 {
			d.Config.Replicas = 3
		}
		return d, nil
	}
	info, err := s.infoOf(&have.State)
	if err != nil {
		return d, err
	}
	d.Config = info.Config
	return d, nil
}

// AuxiliaryConfig returns the configuration of a stream of seals or of a journal, without its subjects.
func AuxiliaryConfig(stream string) server.StreamConfig {
	role := saved.Journal
	if strings.HasPrefix(stream, jsapi.SealsPrefix) {
		role = saved.Seals
	}
	return server.StreamConfig{
		Name: stream, Storage: server.FileStorage, Replicas: 1, Retention: server.LimitsPolicy,
		Discard: server.DiscardNew, DiscardNewPer: true, MaxMsgsPer: 1,
		MaxMsgs: jsapi.Unlimited, MaxBytes: jsapi.Unlimited, MaxConsumers: jsapi.Unlimited, MaxMsgSize: jsapi.Unlimited,
		Duplicates: jsapi.MinDuplicateWindow, AllowDirect: true,
		Metadata: map[string]string{jsapi.MetaRole: string(role), jsapi.MetaVersion: jsapi.FormVersion},
	}
}

// Gaps describes the offsets of a stream that have no message.
type Gaps struct {
	// First is the first offset of this broker's copy.
	First geo.Offset
	// All includes Damaged.
	All, Damaged geo.Ranges
}

// Gaps returns the gaps in this broker's copy of a stream, up to the end of d. They include the entries that exceed a bucket's
// history, which JetStream would not restore. It fails if it finds damage in a part whose gaps need no recorded reason.
func (s *Store) Gaps(ctx context.Context, d *Description) (g Gaps, _ error) {
	id := partOf(d.Config.Name)
	local, err := s.awaitCopy(ctx, id, d.Extent.Last)
	if err != nil {
		return g, err
	}
	superseded, err := supersededIn(local, d)
	if err != nil {
		return g, err
	}
	holes, err := local.Holes()
	if err != nil {
		return g, err
	}
	g.First = min(local.Extent().First, d.Extent.Last+1) // last, so that it explains whatever was trimmed meanwhile
	offsets := geo.Range{First: g.First, Last: d.Extent.Last}
	g.All = geo.Union(holes, superseded).Intersect(offsets)
	for _, r := range holes.Intersect(offsets) {
		damaged, err := scanSubjects(local, r, func(geo.Offset, string) {})
		if err != nil {
			return g, err
		}
		g.Damaged = append(g.Damaged, damaged...)
	}
	if len(g.Damaged) > 0 && hidesDamage(id) {
		return g, damageError(id, g.Damaged[0])
	}
	return g, nil
}

// hidesDamage reports whether a gap in a part's stream would pass for a deletion. Seals that are lost are fetched again.
func hidesDamage(id geo.CommitLog) bool {
	return id.Compacted() || (engine.IsAuxiliary(id) && !strings.HasPrefix(string(id.Log), jsapi.SealsPrefix))
}

func damageError(id geo.CommitLog, r geo.Range) error {
	return fmt.Errorf("%w: offsets %s of %s are missing or corrupt; repeat the backup when geomq status shows no damage", engine.ErrDamaged, r, streamOf(id))
}

// supersededIn returns the offsets of d that exceed the history of a bucket's log, and that compaction has not removed yet.
func supersededIn(local part.Store, d *Description) (geo.Ranges, error) {
	history := int(logdef.Unfence(d.Config).MaxMsgsPer)
	if history <= 0 || engine.IsAuxiliary(partOf(d.Config.Name)) {
		return nil, nil
	}
	var superseded []geo.Offset
	newest := map[string][]geo.Offset{}
	_, err := scanSubjects(local, geo.Range{First: 1, Last: d.Extent.Last}, func(offset geo.Offset, subject string) {
		kept := append(newest[subject], offset)
		if len(kept) > history {
			superseded = append(superseded, kept[0])
			kept = kept[1:]
		}
		newest[strings.Clone(subject)] = kept
	})
	slices.Sort(superseded)
	return geo.RangesOf(superseded), err
}

// scanSubjects calls each for the entries in r, and returns the damage between them.
func scanSubjects(local part.Store, r geo.Range, each func(geo.Offset, string)) (damaged geo.Ranges, _ error) {
	for r.Len() > 0 {
		err := local.Subjects(r, func(offset geo.Offset, subject string) bool {
			each(offset, subject)
			return true
		})
		hole, isHole := errors.AsType[*part.HoleError](err)
		if !isHole {
			return damaged, err
		}
		if hole.Corrupt {
			damaged = damaged.Add(hole.Offsets.Intersect(r))
		}
		r.First = hole.Offsets.Last + 1
	}
	return damaged, nil
}

// Export calls each for the messages in r of this broker's copy of a stream. A message is valid only during the call. It fails at
// damage that Gaps would not have reported, so that the damage can be repaired before the backup is repeated.
func (s *Store) Export(ctx context.Context, stream string, r geo.Range, each func(*entry.Entry) error) error {
	d, err := s.Describe(ctx, stream)
	if err != nil {
		return err
	}
	form, err := FormOf(&d.Config)
	if err != nil {
		return err
	}
	id := partOf(stream)
	local, err := s.awaitCopy(ctx, id, r.Last)
	if err != nil {
		return err
	}
	known, err := local.Holes()
	if err != nil {
		return err
	}
	batch := part.Batch{Uncached: true, Sequential: true}
	var m entry.Entry
	var header []byte
	for rest := r; rest.Len() > 0 && !batch.End; {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := local.ReadBatch(max(rest.First, 1), readBytes, &batch); err != nil {
			return fmt.Errorf("read %s from %d: %w", stream, rest.First, err)
		}
		for _, hole := range batch.Holes {
			if damaged := hole.Offsets.Intersect(r); hole.Corrupt && damaged.Len() > 0 && !known.Covers(damaged) {
				return damageError(id, damaged)
			}
		}
		for _, e := range batch.Entries {
			if e.Offset > r.Last {
				return nil
			}
			if m, header, err = form.encode(e, header); err != nil {
				return fmt.Errorf("offset %d of %s: %w", e.Offset, stream, err)
			}
			if err := each(&m); err != nil {
				return err
			}
			rest.First = e.Offset + 1
		}
	}
	return nil
}

// awaitCopy returns this broker's copy of a part once it has reached an offset.
func (s *Store) awaitCopy(ctx context.Context, id geo.CommitLog, through geo.Offset) (part.Store, error) {
	for began := time.Now(); ; {
		local, err := s.Open(id)
		if err != nil {
			return nil, err
		}
		last := local.Extent().Last
		if last >= through {
			return local, nil
		}
		if time.Since(began) > jsapi.Timeout {
			return nil, fmt.Errorf("this broker's copy of %s ends at %d, but the leader's ends at %d", streamOf(id), last, through)
		}
		if !sys.Sleep(ctx, catchUpInterval) {
			return nil, context.Cause(ctx)
		}
	}
}
