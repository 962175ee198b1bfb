package backup

import (
	"context"
	"errors"
	"strings"
	"time"

	"geomq/backup/store"
	"geomq/geo"
)

// abandonedAfter is the age at which a backup without an index is considered dead.
const abandonedAfter = 24 * time.Hour

// cleanUp removes the backup's temporary objects and prunes old backups.
func (m *builder) cleanUp(ctx context.Context) error {
	err := remove(ctx, m.Store, running+m.index.ID+"/")
	if errors.Is(err, errors.ErrUnsupported) { // a single file
		return nil
	}
	if err == nil && m.Keep > 0 {
		err = Prune(ctx, m.Store, m.index.Region.Region, m.index.Region.Deployment, m.Keep, m.Now())
	}
	return err
}

// Prune deletes all but the newest backups of a region, and then the unreferenced segments. While another backup is
// running, segments are left for the next call.
func Prune(ctx context.Context, in store.Store, region geo.Region, deployment string, limit int, now time.Time) error {
	all, err := List(ctx, in)
	if err != nil {
		return err // an unreadable index may reference any segment
	}
	referenced := map[string]bool{}
	left := limit
	for i := len(all) - 1; i >= 0; i-- {
		x := all[i]
		if x.Region.Region == region && x.Region.Deployment == deployment {
			if left--; left < 0 {
				if err := in.Delete(ctx, indexes+x.ID); err != nil {
					return err
				}
				continue
			}
		}
		for _, s := range x.Streams {
			for _, segment := range s.Segments {
				referenced[segment.Object] = true
			}
		}
	}
	// Order matters: a backup that starts after this check cannot see the indexes deleted above.
	busy, err := removeAbandoned(ctx, in, now)
	if err != nil || busy {
		return err
	}
	for _, kind := range []string{data, damaged} {
		for object, err := range in.List(ctx, kind) {
			if err == nil && !referenced[strings.TrimPrefix(object.Name, damaged)] {
				err = in.Delete(ctx, object.Name)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// removeAbandoned deletes the metadata of abandoned backups, and reports whether any backup is still running.
func removeAbandoned(ctx context.Context, in store.Store, now time.Time) (busy bool, err error) {
	for object, err := range in.List(ctx, running) {
		if err != nil {
			return false, err
		}
		id, _, _ := strings.Cut(strings.TrimPrefix(object.Name, running), "/")
		if now.Sub(startTime(id)) > abandonedAfter {
			if err := in.Delete(ctx, object.Name); err != nil {
				return false, err
			}
		}
	}
	for _, err := range in.List(ctx, running) {
		return err == nil, err
	}
	return false, nil
}

func remove(ctx context.Context, in store.Store, prefix string) error {
	for object, err := range in.List(ctx, prefix) {
		if err == nil {
			err = in.Delete(ctx, object.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
