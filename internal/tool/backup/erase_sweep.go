package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/internal/tool/backup/store"
)

// sweep deletes all content that no index references, or only counts it. Nothing says to which stream an unreferenced segment has
// belonged, so any may have the messages. The report has only Deleted and Left.
func (e *Eraser) sweep(ctx context.Context, s *survey, deletes bool) (*EraseReport, error) {
	report := &EraseReport{}
	if err := e.findOtherAddresses(ctx, report); err != nil {
		return nil, err
	}
	if s.unreadable != nil {
		report.leave(data, "no old object is deleted, because a backup whose index is unreadable may need it: retrieve or delete that index, and repeat the command")
		return report, nil
	}
	unfinished, err := store.Unfinished(ctx, e.Store, data) // first, so that their writers are found running, or have ended
	if err != nil {
		report.leave(data+" (uploads)", err.Error())
	}
	var active []string
	names, err := unreferenced(ctx, e.Store, func() (err error) {
		active, err = e.findRunning(ctx, s, deletes)
		return err
	})
	if err != nil {
		return nil, err
	}

	blocked := ""
	for _, id := range active {
		report.leave(running+id, fmt.Sprintf("%s is running, or was killed: repeat the command when it has ended, or with --stopped %[1]s if it no longer runs", id))
		blocked = "a running backup or erasure may need it"
	}
	remove := func(name string, remove func(context.Context) error) {
		var err error
		if deletes && blocked == "" {
			err = remove(ctx)
		}
		switch {
		case blocked != "":
			report.leave(name, blocked)
		case err != nil:
			report.leave(name, err.Error())
		default:
			report.Deleted++
		}
	}
	for _, name := range names {
		remove(name, func(ctx context.Context) error { return e.Store.Delete(ctx, name) })
	}
	for _, r := range slices.Concat(unfinished, e.oldVersions(ctx, s, report)) { // the deletions above have added versions
		remove(r.Name+" ("+r.Kind+")", r.Remove)
	}
	return report, context.Cause(ctx)
}

// oldVersions leaves out those of referenced segments. They have the same content, and may be all that remains of a deleted object.
func (e *Eraser) oldVersions(ctx context.Context, s *survey, report *EraseReport) []store.Remnant {
	versions, err := store.OldVersions(ctx, e.Store, data)
	if err != nil {
		report.leave(data+" (versions)", err.Error())
	}
	referenced := referencedBy(s.all)
	return slices.DeleteFunc(versions, func(r store.Remnant) bool { return referenced[r.Name] })
}

// findRunning returns the IDs of the other backups and erasures that may be running. With discards, it first removes the metadata
// of those that have ended, so that no later backup reuses their segments.
func (e *Eraser) findRunning(ctx context.Context, s *survey, discards bool) (active []string, _ error) {
	ended, active, err := e.listRunning(ctx, s)
	if err != nil || !discards {
		return active, err
	}
	for _, name := range ended {
		if err := e.Store.Delete(ctx, name); err != nil {
			return nil, err
		}
	}
	// A backup may have begun since the listing, and have read that metadata. One that has failed since may have left more.
	ended, active, err = e.listRunning(ctx, s)
	for _, name := range ended {
		active = append(active, runningID(name))
	}
	return slices.Compact(active), err
}

// listRunning returns the objects of the backups and erasures that have ended, and the IDs of the others.
func (e *Eraser) listRunning(ctx context.Context, s *survey) (ended, active []string, _ error) {
	var names []string
	for object, err := range e.Store.List(ctx, running) {
		if err != nil {
			return nil, nil, err
		}
		if object.Name == e.marker() {
			continue
		}
		names = append(names, object.Name)
		id := runningID(object.Name)
		isMarker := strings.HasSuffix(object.Name, "/"+begunMarker) || strings.Contains(object.Name, "/"+eraseMarker)
		isPredecessor := e.id == "" && e.isEarlierAttempt(object.Name) // a plan precedes begin
		hasIndex := slices.ContainsFunc(s.all, func(x *Index) bool { return x.ID == id })
		isAbandoned := time.Since(startTime(id)) > abandonedAfter || slices.Contains(e.Stopped, id)
		if isMarker && !isPredecessor && !hasIndex && !isAbandoned {
			active = append(active, id)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(active, runningID(name)) }), active, nil
}

// findOtherAddresses names the backups that lie below the address, but do not belong to it.
func (e *Eraser) findOtherAddresses(ctx context.Context, report *EraseReport) error {
	for object, err := range e.Store.List(ctx, "") {
		if err != nil {
			return err
		}
		nested, id, _ := strings.Cut(object.Name, "/"+indexes)
		switch {
		case strings.HasSuffix(object.Name, ".tar"):
			report.leave(object.Name, "it may be a backup, and was not searched: repeat the command with that address")
		case !startTime(id).IsZero():
			report.leave(nested, "it has backups of its own, and was not searched: repeat the command with that address")
		}
	}
	return nil
}
