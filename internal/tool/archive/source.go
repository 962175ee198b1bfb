package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/log/logstore"
	"geomq/broker/log/snapshot"
	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/messaging/view"
	"geomq/internal/tool/backup"
)

// Source is an open backup or data directory.
type Source struct {
	// Backup is the index of a backup, and nil for a directory.
	Backup *backup.Index
	// Warnings say why a directory may have fewer messages than its region had, although it is intact.
	Warnings []string

	name    string
	storage storage
	// damage is that of no particular part.
	damage []error

	// These are loaded by the first call of Select.
	deletions *backup.Deletions
	patches   []patches.Patch
	// described caches the parts, because describing one of 0.5.0 reads all its files.
	described map[geo.CommitLog]*Part
}

// storage is one format of a source. It presents logs and journals as the streams of a backup.
type storage interface {
	streams() []string
	open(ctx context.Context, name string) (*stream, error)
	close() error
}

// stream is a log, a view or a journal.
type stream struct {
	// Stream has at least the name, the role, the configuration and the extent, which includes a lost front.
	saved.Stream
	// uncommitted is zero if the format does not know such offsets.
	uncommitted geo.Range
	// read yields the canonical entries in r. It yields a *DamageError without a Part before the entry that follows the damage, and
	// continues. It need not report offsets that are merely absent.
	read func(ctx context.Context, r geo.Range) logstore.Messages
}

// Part describes a source's copy of a CommitLog or merged view.
type Part struct {
	ID geo.CommitLog
	// Offsets are those that retention had not removed.
	Offsets geo.Range
	Epochs  geo.Epochs
	// Replica is set unless the source is of the part's origin.
	Replica bool
	// Uncommitted are the last offsets, of which a broker of a cluster did not know yet whether a quorum had them. They include
	// acknowledged entries. If the cluster continued without the broker, it may have other entries there.
	Uncommitted geo.Range

	stream *stream
	// deleted are the offsets whose entries do not count even if they are stored, and explained all that need no entry.
	deleted, explained geo.Ranges
	// merged has the parts of a view's log.
	merged map[geo.CommitLog]*Part
	// patched replace the stored entries of 0.5.0.
	patched []entry.Entry
}

// String describes the source for a person.
func (s *Source) String() string { return s.name }

// Close releases the source.
func (s *Source) Close() error { return s.storage.close() }

// Parts lists the CommitLogs and merged views of the source, ordered by log, origin and queue.
func (s *Source) Parts() (ids []geo.CommitLog) {
	for _, name := range s.storage.streams() {
		if id, err := geo.ParseLogOrView(name); err == nil {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, compareParts)
	return ids
}

// Select describes the parts that a selection includes, in the order of Parts. If there is none, the error wraps ErrNoLog.
func (s *Source) Select(ctx context.Context, selection Selection) (parts []*Part, _ error) {
	var others []string
	for _, id := range s.Parts() {
		if !selection.Includes(id) {
			if !id.Log.Internal() {
				others = append(others, id.Stream())
			}
			continue
		}
		p, err := s.describe(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("read %s in %s: %w", id, s, err)
		}
		parts = append(parts, p)
	}
	if len(parts) > 0 {
		return parts, nil
	}
	if len(others) == 0 {
		others = []string{"none"}
	}
	missing := fmt.Errorf("%w: %s has no %s; it has %s", ErrNoLog, s, selection.Name(), strings.Join(others, ", "))
	return nil, errors.Join(append([]error{missing}, s.damage...)...)
}

func (s *Source) describe(ctx context.Context, id geo.CommitLog) (*Part, error) {
	if p := s.described[id]; p != nil {
		return p, nil
	}
	if err := s.loadJournals(ctx); err != nil {
		return nil, err
	}
	stored, err := s.storage.open(ctx, id.Stream())
	if err != nil {
		return nil, err
	}
	form, err := snapshot.FormOf(stored.Stream)
	if err != nil {
		return nil, err
	}
	p := &Part{
		ID: id, Offsets: stored.Range(), Epochs: form.Extent.Epochs, Replica: stored.Role == saved.Replica,
		Uncommitted: stored.uncommitted.Intersect(Selection{}.within(stored.Range())), stream: stored,
	}
	if p.deleted, err = s.deletions.Offsets(ctx, id); err != nil {
		return nil, err
	}
	for _, patch := range s.patches {
		switch {
		case patch.Log != id:
		case patch.Invalid != nil:
			s.damage = append(s.damage, fmt.Errorf("offsets %s of %s may be wrong, because their correction is invalid: %w", patch.Block.Range(), id, patch.Invalid))
		default:
			p.patched = append(p.patched, patch.Entries...)
			p.deleted = geo.Union(p.deleted, geo.RangesOf(patch.Drop))
		}
	}
	p.explained = geo.Reasons{Epochs: p.Epochs, Deleted: p.deleted, Accepted: form.Gaps}.Explained()
	if isView(id) {
		if p.merged, err = s.describeLog(ctx, id.Log); err != nil {
			return nil, err
		}
	}
	s.described[id] = p
	return p, nil
}

func (s *Source) describeLog(ctx context.Context, log geo.LogName) (parts map[geo.CommitLog]*Part, err error) {
	parts = map[geo.CommitLog]*Part{}
	for _, id := range s.Parts() {
		if !(Selection{Log: log}).Includes(id) {
			continue
		}
		if parts[id], err = s.describe(ctx, id); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// isRemoved reports whether a node would remove a stored entry when it starts. A view follows the removals from its log with a delay.
func (p *Part) isRemoved(e *entry.Entry) bool {
	if p.merged == nil {
		return p.deleted.Contains(e.Offset)
	}
	id, offset, err := view.Source(e)
	source := p.merged[id]
	return err == nil && source != nil && (offset < source.Offsets.First || source.deleted.Contains(offset))
}

func (s *Source) loadJournals(ctx context.Context) (err error) {
	if s.described != nil {
		return nil
	}
	if s.deletions, err = backup.ReadDeletions(s.journal(ctx, backup.DeletionsStream)); err != nil {
		return err
	}
	if s.patches, err = patches.Read(s.journal(ctx, patches.Stream)); err != nil {
		return err
	}
	s.described = map[geo.CommitLog]*Part{}
	return nil
}

// journal yields the intact records of a journal, if it exists, and adds the others to the source's damage.
func (s *Source) journal(ctx context.Context, name string) logstore.Messages {
	return func(yield func(*entry.Entry, error) bool) {
		if !slices.Contains(s.storage.streams(), name) {
			return
		}
		stored, err := s.storage.open(ctx, name)
		if err != nil {
			yield(nil, err)
			return
		}
		for m, err := range stored.read(ctx, Selection{}.within(stored.Range())) {
			if damage, isDamage := errors.AsType[*DamageError](err); isDamage {
				s.damage = append(s.damage, fmt.Errorf("the records %s of the journal %s are missing or corrupt", damage.Offsets.Brief(), name))
				continue
			}
			if !yield(m, err) {
				return
			}
		}
	}
}

// decoded turns the messages of a backup or of 0.5.0 into canonical entries.
func decoded(s saved.Stream, messages logstore.Messages) logstore.Messages {
	if s.Role == saved.Journal {
		return messages
	}
	return func(yield func(*entry.Entry, error) bool) {
		form, err := snapshot.FormOf(s)
		if err != nil {
			yield(nil, err)
			return
		}
		var e entry.Entry
		for m, err := range messages {
			isEntry := true
			if err == nil {
				if e, isEntry, err = form.Entry(m); err != nil {
					err = damageAt(geo.Range{First: m.Offset, Last: m.Offset}, err)
				}
			}
			switch {
			case err != nil && !yield(nil, err):
				return
			case err == nil && isEntry && !yield(&e, nil):
				return
			}
		}
	}
}
