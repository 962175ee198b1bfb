package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/tool/backup/store"
)

// abandonedAfter is the age at which a backup without an index is considered dead.
const abandonedAfter = 24 * time.Hour

// cleanUp removes the backup's temporary objects. With Keep, it then verifies the backup and prunes older ones.
func (bld *builder) cleanUp(ctx context.Context) error {
	err := remove(ctx, bld.Store, running+bld.index.ID+"/")
	if errors.Is(err, errors.ErrUnsupported) { // a single file
		return nil
	}
	if err != nil || bld.Keep <= 0 {
		return err
	}
	report, err := CheckNew(ctx, bld.Store, &bld.index, nil)
	if err != nil {
		return fmt.Errorf("verify backup %s before older ones are deleted: %w", bld.index.ID, err)
	}
	if len(report.Damage) > 0 {
		return fmt.Errorf("%w, so older ones are kept: %s", ErrDamaged, strings.Join(report.Damage, "; "))
	}
	return Prune(ctx, bld.Store, bld.index.Region.Region, bld.index.Region.Deployment, bld.Keep, bld.Now())
}

// Prune deletes all but the newest backups of a region, and then the unreferenced segments. While another backup is
// running, segments are left for the next call.
func Prune(ctx context.Context, in store.Store, region geo.Region, deployment string, limit int, now time.Time) error {
	all, err := List(ctx, in)
	if err != nil {
		return err // an unreadable index may reference any segment
	}
	own := slices.DeleteFunc(all, func(x *Index) bool { return x.Region.Region != region || x.Region.Deployment != deployment })
	for _, x := range own[:max(len(own)-max(limit, 0), 0)] {
		if err := in.Delete(ctx, indexes+x.ID); err != nil {
			return err
		}
	}
	return removeUnreferenced(ctx, in, now)
}

// removeUnreferenced deletes the segments that no index references, unless a backup is running.
func removeUnreferenced(ctx context.Context, in store.Store, now time.Time) error {
	busy := false
	names, err := unreferenced(ctx, in, func() (err error) {
		busy, err = removeAbandoned(ctx, in, now)
		return err
	})
	if err != nil || busy {
		return err
	}
	for _, name := range names {
		if err := in.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// unreferenced returns the segments that no index references, and their damage markers. They may be deleted if checkRunning has found
// no running backup.
//
// The order of its steps protects concurrent backups, without comparing clocks. The writer of a candidate started before
// the check for running backups. It is therefore either found running, or has written its index, which is read next.
// A backup that starts after the check writes no candidate, and reuses only segments of the remaining indexes.
func unreferenced(ctx context.Context, in store.Store, checkRunning func() error) ([]string, error) {
	var candidates []string
	for _, prefix := range []string{data, damaged} {
		for object, err := range in.List(ctx, prefix) {
			if err != nil {
				return nil, err
			}
			candidates = append(candidates, object.Name)
		}
	}
	if err := checkRunning(); err != nil {
		return nil, err
	}
	remaining, err := List(ctx, in)
	if err != nil {
		return nil, err
	}
	referenced := referencedBy(remaining)
	return slices.DeleteFunc(candidates, func(name string) bool { return referenced[strings.TrimPrefix(name, damaged)] }), nil
}

func referencedBy(all []*Index) map[string]bool {
	referenced := map[string]bool{}
	for _, x := range all {
		for _, segment := range x.segments() {
			referenced[segment.Object] = true
		}
	}
	return referenced
}

// runningID returns the ID of the backup or erasure to which an object under running belongs.
func runningID(object string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(object, running), "/")
	return id
}

// removeAbandoned deletes the metadata of abandoned backups, and reports whether any backup is still running.
func removeAbandoned(ctx context.Context, in store.Store, now time.Time) (busy bool, err error) {
	for object, err := range in.List(ctx, running) {
		if err != nil {
			return false, err
		}
		if now.Sub(startTime(runningID(object.Name))) > abandonedAfter {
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
