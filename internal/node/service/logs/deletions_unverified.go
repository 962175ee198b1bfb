package logs

import (
	"context"
	"fmt"
	"slices"

	"geomq/geo"
)

func unverifiedKey(log geo.CommitLog) string { return log.Stream() + "/doubt" }

// MarkUnverified records that deletions of the log may have been lost.
func (j *DeletionJournal) MarkUnverified(ctx context.Context, log geo.CommitLog) error {
	j.mu.Lock()
	delete(j.reported, log)
	j.mu.Unlock()
	if unverified, err := j.Unverified(ctx, log); err != nil || unverified {
		return err
	}
	if _, err := j.store.Put(ctx, unverifiedKey(log), []byte("{}")); err != nil {
		return fmt.Errorf("mark the deletions of %s as unverified: %w", log, err)
	}
	return nil
}

// Unverified reports whether deletions of the log may have been lost.
func (j *DeletionJournal) Unverified(ctx context.Context, log geo.CommitLog) (bool, error) {
	_, ok, err := j.store.RecordOf(ctx, unverifiedKey(log))
	return ok, err
}

// MarkVerified clears the marker that MarkUnverified set.
func (j *DeletionJournal) MarkVerified(ctx context.Context, log geo.CommitLog) error {
	err := j.remove(ctx, unverifiedKey(log))
	if err == nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.reported, log)
	}
	return err
}

// MarkReported records that a region has reported all its deletions.
func (j *DeletionJournal) MarkReported(log geo.CommitLog, region geo.Region) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.reported[log] = append(j.reported[log], region)
}

// Unreported returns those of regions that have not reported yet.
func (j *DeletionJournal) Unreported(log geo.CommitLog, regions []geo.Region) []geo.Region {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(regions), func(r geo.Region) bool { return r == log.Origin || slices.Contains(j.reported[log], r) })
}
