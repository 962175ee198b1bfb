package deletions

import (
	"context"
	"fmt"
	"slices"

	"geomq/geo"
)

func doubtKey(log geo.CommitLog) string { return log.Stream() + "/doubt" }

// MarkUnverified records that deletions of the log may have been lost.
func (j *Journal) Doubt(ctx context.Context, log geo.CommitLog) error {
	j.mu.Lock()
	delete(j.told, log)
	j.mu.Unlock()
	if doubted, err := j.Doubted(ctx, log); err != nil || doubted {
		return err
	}
	if _, err := j.store.Put(ctx, doubtKey(log), []byte("{}")); err != nil {
		return fmt.Errorf("mark the deletions of %s as unverified: %w", log, err)
	}
	return nil
}

// Unverified reports whether deletions of the log may have been lost.
func (j *Journal) Doubted(ctx context.Context, log geo.CommitLog) (bool, error) {
	_, ok, err := j.store.RecordOf(ctx, doubtKey(log))
	return ok, err
}

// MarkVerified clears the marker that MarkUnverified set.
func (j *Journal) Sure(ctx context.Context, log geo.CommitLog) error {
	record, ok, err := j.store.RecordOf(ctx, doubtKey(log))
	if err == nil && ok {
		err = j.store.Delete(ctx, record.Seq)
	}
	if err == nil {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.told, log)
	}
	return err
}

// MarkReported records that a region has reported all its deletions.
func (j *Journal) Hears(log geo.CommitLog, region geo.Region) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.told[log] = append(j.told[log], region)
}

// Unreported returns those of regions that have not reported yet.
func (j *Journal) Silent(log geo.CommitLog, regions []geo.Region) []geo.Region {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(regions), func(r geo.Region) bool { return r == log.Origin || slices.Contains(j.told[log], r) })
}
