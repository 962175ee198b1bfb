package backup

import (
	"context"
	"errors"
	"strings"
	"time"

	"geomq/backup/store"
	"geomq/geo"
)

// abandoned is how long after its beginning a backup without an index counts as one that was killed.
const abandoned = 24 * time.Hour

// tidy removes what the backup needed on its way, and older ones that are not to be kept.
func (m *making) tidy(ctx context.Context) error {
	err := remove(ctx, m.Store, running+m.index.ID+"/")
	if errors.Is(err, errors.ErrUnsupported) { // a single file
		return nil
	}
	if err == nil && m.Keep > 0 {
		err = Prune(ctx, m.Store, m.index.Region.Region, m.index.Region.Deployment, m.Keep, m.Now())
	}
	return err
}

// Prune removes the backups of a region but for the newest ones, and what no backup names. While another one
// is being made, what they shared stays for the next time.
func Prune(ctx context.Context, in store.Store, region geo.Region, deployment string, most int, now time.Time) error {
	all, err := List(ctx, in)
	if err != nil {
		return err // one that can't be read may name anything
	}
	named := map[string]bool{}
	left := most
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
				named[segment.Object] = true
			}
		}
	}
	// The order counts: who begins behind this look finds none of what was removed before it.
	busy, err := forget(ctx, in, now)
	if err != nil || busy {
		return err
	}
	for _, kind := range []string{data, damaged} {
		for object, err := range in.List(ctx, kind) {
			if err == nil && !named[strings.TrimPrefix(object.Name, damaged)] {
				err = in.Delete(ctx, object.Name)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// forget drops what is known of backups that were killed long ago, and tells whether others are being made.
func forget(ctx context.Context, in store.Store, now time.Time) (busy bool, err error) {
	for object, err := range in.List(ctx, running) {
		if err != nil {
			return false, err
		}
		id, _, _ := strings.Cut(strings.TrimPrefix(object.Name, running), "/")
		if now.Sub(begun(id)) > abandoned {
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
