package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"geomq/broker/log/snapshot"
	"geomq/internal/tool/backup/store"
)

// An erasure changes no segment in place. The order matters:
//
//  1. Write a marker under running/, so that no Prune or other erasure deletes segments meanwhile. Remove the markers of earlier
//     attempts with the same selection; if one of them still runs, it stops before its next index.
//  2. For each backup, write and read back the copies of its segments, and then replace its index. After a crash, each backup has
//     either index, and all objects of both exist.
//  3. Delete the segments that no index references, as Prune does: only if no backup is running, which may reuse the old ones.
//     After a crash, the next attempt finds them unreferenced.
//  4. Search the indexes again, and continue at step 2 if a backup has finished meanwhile. Then remove the marker.

// maxEraseRounds limits the repetitions. Each new backup of a region that still has the messages causes one.
const maxEraseRounds = 12

// eraseMarker, followed by the key of its selection, is the name of an erasure's marker.
const eraseMarker = "erase-"

// EraseConfig configures an Eraser.
type EraseConfig struct {
	Store     store.Store
	Selection Selection
	// Reason is recorded in each backup that changes.
	Reason string
	// Stopped has the IDs of backups and erasures that have a marker, but are known not to run.
	Stopped []string
	// OnProgress, if set, receives progress reports without a total.
	OnProgress func(Progress)
}

// Erasure records in an Index that messages were erased from its backup.
type Erasure struct {
	At     time.Time `json:"at"`
	Reason string    `json:"reason,omitempty"`
	// Messages counts all copies.
	Messages uint64 `json:"messages"`
	// Selection is a digest of the selection. Only the erased messages named the Relatives, which a later attempt needs.
	Selection string     `json:"selection"`
	Relatives []Relative `json:"relatives,omitempty"`
}

// EraseReport describes what an erasure has done, or would do.
type EraseReport struct {
	// Searched is the number of backups, and Backups has those that change.
	Searched int            `json:"searched"`
	Backups  []ErasedBackup `json:"backups"`
	// Deleted counts the objects, old versions and unfinished uploads that are deleted, because no backup needs them any more.
	Deleted int `json:"deleted"`
	// Left has everything that may still contain the messages.
	Left []Leftover `json:"left"`
	// ClientStreams names the clients' streams that take messages from the log. They are not changed.
	ClientStreams []string `json:"client_streams,omitempty"`
}

// ErasedBackup counts the changes of one backup.
type ErasedBackup struct {
	ID string `json:"id"`
	// Messages counts all copies, and Objects the segments that have them.
	Messages uint64 `json:"messages"`
	Objects  int    `json:"objects"`
}

// Leftover is an object that an erasure cannot search, rewrite or delete.
type Leftover struct {
	Object string `json:"object"`
	Reason string `json:"reason"`
}

// Eraser erases messages from all backups in a store. It is not safe for concurrent use.
type Eraser struct {
	EraseConfig
	search searcher

	// id names the objects that it writes, and written counts those.
	id      string
	written int
	// replacements has the copy of each rewritten segment, and marked has the segments that Check has found damaged, by object.
	replacements map[string]Segment
	marked       map[string]bool
}

// NewEraser returns an Eraser. It does not close the store.
func NewEraser(cfg EraseConfig) *Eraser {
	e := &Eraser{EraseConfig: cfg, replacements: map[string]Segment{}, marked: map[string]bool{}}
	e.search = searcher{from: cfg.Store, findings: map[string]*finding{}, onProgress: cfg.OnProgress}
	e.search.matcher = matcher{Selection: cfg.Selection, bodies: map[position][]string{}}
	return e
}

// survey is the state of the backups at one time.
type survey struct {
	EraseReport
	all []*Index
	// changes has the backups that must and can be rewritten, in the order of Backups.
	changes []change
	// unreadable is set if some index could not be read.
	unreadable error
}

type change struct {
	index     *Index
	deletions *Deletions
}

// Plan searches all backups, and changes nothing. If there is none, or none has the log, the error wraps ErrNone.
func (e *Eraser) Plan(ctx context.Context) (*EraseReport, error) {
	s, err := e.survey(ctx)
	if err != nil {
		return nil, err
	}
	if err := e.checkSelection(s); err != nil {
		return nil, err
	}
	if store.IsSingleFile(e.Store) {
		return singleFileReport(s), nil
	}
	replaced := map[string]bool{}
	for _, c := range s.changes {
		for _, segment := range c.index.segments() {
			if e.hitsIn(segment) > 0 {
				replaced[segment.Object] = true
			}
		}
	}
	swept, err := e.sweep(ctx, s, false)
	if err != nil {
		return nil, err
	}
	s.Deleted = swept.Deleted + len(replaced)
	s.Left = append(s.Left, swept.Left...)
	return &s.EraseReport, nil
}

// checkSelection keeps a mistyped address or log from passing for a complete erasure.
func (e *Eraser) checkSelection(s *survey) error {
	if len(s.Backups) > 0 || len(s.Left) > 0 {
		return nil
	}
	if len(s.all) == 0 {
		return fmt.Errorf("%w at this address", ErrNone)
	}
	for _, x := range s.all {
		for i := range x.Streams {
			if id, isLog := x.Streams[i].Log(); isLog && e.Selection.includes(id) {
				return nil
			}
		}
	}
	name := e.Selection.Part.Stream()
	return fmt.Errorf("%w: none at this address has %s", ErrNone, strings.TrimSuffix(name, "@"))
}

func singleFileReport(s *survey) *EraseReport {
	for _, b := range s.Backups {
		s.leave(indexes+b.ID, fmt.Sprintf("it has %d of the messages, but a .tar file cannot be changed: %s", b.Messages, tarAdvice))
	}
	s.Backups = nil
	return &s.EraseReport
}

const tarAdvice = "unpack the file into a directory, erase the messages there, and replace the file with a .tar of that directory"

// Erase erases the messages. The erasure is complete if the report has nothing Left. After an error, all backups are intact, and
// another Eraser with the same selection continues.
func (e *Eraser) Erase(ctx context.Context) (*EraseReport, error) {
	plan, err := e.Plan(ctx)
	if err != nil || store.IsSingleFile(e.Store) {
		return plan, err
	}
	if err := e.begin(ctx); err != nil {
		return nil, err
	}
	var done []ErasedBackup
	var swept *EraseReport // nil until the unreferenced objects have been deleted after the last change
	deleted := 0
	for range maxEraseRounds {
		s, err := e.survey(ctx)
		switch {
		case err != nil:
		case len(s.changes) > 0:
			swept = nil
			done = append(done, s.Backups...)
			err = e.replaceIndexes(ctx, s)
		case swept == nil:
			clear(e.replacements) // the sweep deletes those whose backup has been pruned
			if swept, err = e.sweep(ctx, s, true); err == nil {
				deleted += swept.Deleted
			}
		default:
			s.Backups = done
			s.Deleted = deleted
			s.Left = append(s.Left, swept.Left...)
			return &s.EraseReport, e.Store.Delete(ctx, e.marker())
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("new backups keep bringing the messages back: delete them in the regions first")
}

func (e *Eraser) marker() string { return running + e.id + "/" + eraseMarker + e.Selection.key() }

// begin takes step 1.
func (e *Eraser) begin(ctx context.Context) error {
	e.id = newID(time.Now(), "erasure")
	if err := putJSON(ctx, e.Store, e.marker(), struct{}{}); err != nil {
		return err
	}
	for object, err := range e.Store.List(ctx, running) {
		if err == nil && e.isEarlierAttempt(object.Name) {
			err = e.Store.Delete(ctx, object.Name)
		}
		if err != nil {
			return err
		}
	}
	for object, err := range e.Store.List(ctx, damaged) {
		if err != nil {
			return err
		}
		e.marked[strings.TrimPrefix(object.Name, damaged)] = true
	}
	return nil
}

func (e *Eraser) isEarlierAttempt(object string) bool {
	return object != e.marker() && strings.HasSuffix(object, "/"+eraseMarker+e.Selection.key())
}

// checkMarker fails if the marker has been removed. The Eraser's new segments may then be gone too.
func (e *Eraser) checkMarker(ctx context.Context) error {
	err := getJSON(ctx, e.Store, e.marker(), &struct{}{})
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("another command has taken over this erasure, or has declared it stopped")
	}
	return err
}

// survey searches the backups that exist now.
func (e *Eraser) survey(ctx context.Context) (*survey, error) {
	s := &survey{}
	s.all, s.unreadable = List(ctx, e.Store)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if s.unreadable != nil {
		s.leave(indexes, s.unreadable.Error())
	}
	if err := e.search.searchAll(ctx, s.all); err != nil {
		return nil, err
	}
	s.Searched = len(s.all)
	for _, x := range s.all {
		if err := e.assess(ctx, s, x); err != nil {
			return nil, err
		}
		s.noteClientStreams(x, &e.search.matcher)
	}
	return s, nil
}

func (e *Eraser) hitsIn(segment Segment) int {
	if found := e.search.findings[segment.Object]; found != nil {
		return len(found.hits)
	}
	return 0
}

// assess adds the findings in one backup to a survey.
func (e *Eraser) assess(ctx context.Context, s *survey, x *Index) error {
	counts := ErasedBackup{ID: x.ID}
	for _, segment := range x.segments() {
		if found := e.search.findings[segment.Object]; found != nil && found.problem != nil {
			s.leave(segment.Object, fmt.Sprintf("backup %s needs it, and it cannot be searched: %v", x.ID, found.problem))
		}
		if hits := e.hitsIn(segment); hits > 0 {
			counts.Messages += uint64(hits)
			counts.Objects++
		}
	}
	if counts.Objects == 0 {
		return nil
	}
	deletions, err := deletionsOf(ctx, e.Store, x)
	switch {
	case err == nil:
		s.Backups = append(s.Backups, counts)
		s.changes = append(s.changes, change{x, deletions})
		return nil
	case !errors.Is(err, ErrDamaged) && !errors.Is(err, store.ErrArchived):
		return err
	}
	for _, segment := range x.segments() {
		if e.hitsIn(segment) > 0 {
			s.leave(segment.Object, fmt.Sprintf("backup %s needs it, and cannot record the erasure: %v", x.ID, err))
		}
	}
	return nil
}

// leave adds an object to Left, unless it is there.
func (r *EraseReport) leave(object, reason string) {
	if !slices.ContainsFunc(r.Left, func(l Leftover) bool { return l.Object == object }) {
		r.Left = append(r.Left, Leftover{Object: object, Reason: reason})
	}
}

func (s *survey) noteClientStreams(x *Index, m *matcher) {
	for i := range x.Streams {
		stream := &x.Streams[i]
		if stream.Role != "" || slices.Contains(s.ClientStreams, stream.String()) {
			continue
		}
		settings, err := snapshot.SettingsOf(stream.Stream)
		if err == nil && slices.ContainsFunc(settings.Upstream(), m.concernsStream) { // otherwise a restore reports the stream
			s.ClientStreams = append(s.ClientStreams, stream.String())
		}
	}
}

// replaceIndexes takes step 2.
func (e *Eraser) replaceIndexes(ctx context.Context, s *survey) error {
	for i, c := range s.changes {
		x := c.index
		err := e.rewrite(ctx, x, c.deletions)
		x.Erasures = append(x.Erasures, Erasure{
			At: time.Now().UTC(), Reason: e.Reason, Messages: s.Backups[i].Messages, Selection: e.Selection.key(), Relatives: e.search.relatives,
		})
		if err == nil {
			err = e.checkMarker(ctx)
		}
		if err == nil {
			err = e.replaceIndex(ctx, x)
		}
		if err != nil {
			return fmt.Errorf("erase from backup %s: %w", x.ID, err)
		}
	}
	return nil
}

// replaceIndex leaves a backup alone that has been pruned, or changed by another erasure, since it was read. The next round sees that.
func (e *Eraser) replaceIndex(ctx context.Context, x *Index) error {
	stored, err := Open(ctx, e.Store, x.ID)
	switch {
	case errors.Is(err, ErrNone):
		return nil
	case err != nil:
		return err
	case len(stored.Erasures) != len(x.Erasures)-1:
		return nil
	}
	return putJSON(ctx, e.Store, indexes+x.ID, x)
}
