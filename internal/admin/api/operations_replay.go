package api

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// MaxReplayEntries limits ReplayRequest.Entries.
const MaxReplayEntries = 1000

// maxUndone limits ReplayRequest.Undo, which is recorded.
const maxUndone = 500

// ReplayRequest publishes messages again that a log has or had. It has either Entries of the part Log, or a Selection.
type ReplayRequest struct {
	// Region publishes them, or any region if it is empty.
	Region geo.Region `json:"region,omitempty"`
	// Log is a part. With a Selection, it may be the name of a log instead.
	Log       string           `json:"log"`
	Entries   []ReplayEntry    `json:"entries,omitempty"`
	Selection *ReplaySelection `json:"selection,omitempty"`
	// Name is the only group that receives the messages. Otherwise, those that the log lacks return to it, for the groups that missed them.
	Name string `json:"name,omitempty"`
	// Round tells apart several replays of the same messages to that group.
	Round uint `json:"round,omitempty"`
	// Undo names the deletions whose messages are not skipped.
	Undo   []string `json:"undo,omitempty"`
	Reason string   `json:"reason,omitempty"`
	DryRun bool     `json:"dry_run,omitempty"`
}

// ReplayEntry is a canonical entry from a backup or a data directory.
type ReplayEntry struct {
	Offset geo.Offset `json:"offset"`
	// Time is the origin's timestamp in Unix nanoseconds.
	Time    int64  `json:"time"`
	Subject []byte `json:"subject"`
	Header  []byte `json:"header,omitempty"`
	Body    []byte `json:"body,omitempty"`
}

// ReplaySelection selects messages in the region's own copies. Its bounds are inclusive, and zero values select everything.
type ReplaySelection struct {
	Origins []geo.Region `json:"origins,omitempty"`
	Subject geo.Topic    `json:"subject,omitempty"`
	First   geo.Offset   `json:"first,omitempty"`
	Last    geo.Offset   `json:"last,omitempty"`
	From    time.Time    `json:"from,omitzero"`
	To      time.Time    `json:"to,omitzero"`
}

// Replayed counts what a ReplayRequest has done with its messages, or would do.
type Replayed struct {
	Published uint64 `json:"published"`
	// Repeated were republished before, or resent by their producers. Present are still in the log, and Expired have left it by retention.
	Repeated uint64 `json:"repeated"`
	Present  uint64 `json:"present"`
	Expired  uint64 `json:"expired"`
	// Groups counts the published messages that each group receives.
	Groups map[string]uint64 `json:"groups,omitempty"`
	// Deleted has the deletions whose messages were skipped, by the names that Undo takes. Several may cover a message.
	Deleted map[string]SkippedDeletion `json:"deleted,omitempty"`
	// Undone has the names in Undo that cover some of the messages.
	Undone []string `json:"undone,omitempty"`
}

// SkippedDeletion is a deletion that a ReplayRequest has not named.
type SkippedDeletion struct {
	Text     string `json:"text"`
	Messages uint64 `json:"messages"`
}

// Add adds the counts of other to r.
func (r *Replayed) Add(other *Replayed) {
	r.Published += other.Published
	r.Repeated += other.Repeated
	r.Present += other.Present
	r.Expired += other.Expired
	for name, n := range other.Groups {
		r.AddToGroup(name, n)
	}
	for name, d := range other.Deleted {
		r.AddDeleted(name, d)
	}
	for _, name := range other.Undone {
		r.AddUndone(name)
	}
}

// AddUndone notes that a named deletion covers a message.
func (r *Replayed) AddUndone(name string) {
	if !slices.Contains(r.Undone, name) {
		r.Undone = append(r.Undone, name)
	}
}

// AddToGroup counts messages that a group receives.
func (r *Replayed) AddToGroup(name string, n uint64) {
	if r.Groups == nil {
		r.Groups = map[string]uint64{}
	}
	r.Groups[name] += n
}

// AddDeleted counts messages that were skipped because of a deletion.
func (r *Replayed) AddDeleted(name string, d SkippedDeletion) {
	if r.Deleted == nil {
		r.Deleted = map[string]SkippedDeletion{}
	}
	d.Messages += r.Deleted[name].Messages
	r.Deleted[name] = d
}

// Verb implements Operation.
func (ReplayRequest) Verb() string { return "log republish" }

// Dry implements Operation.
func (r ReplayRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r ReplayRequest) In() (geo.Region, error) {
	if err := r.check(); err != nil {
		return "", fmt.Errorf("%w: %w", ErrBadRequest, err)
	}
	if r.Region == "" {
		return "", nil
	}
	return r.Region, checkRegion(r.Region)
}

func (r ReplayRequest) check() error {
	_, notPart := geo.ParseCommitLog(r.Log)
	_, notLog := geo.ParseLogName(r.Log)
	switch {
	case notPart != nil && (notLog != nil || r.Selection == nil):
		return notPart
	case (r.Selection == nil) == (len(r.Entries) == 0) || len(r.Entries) > MaxReplayEntries:
		return fmt.Errorf("it needs either a selection, or 1 to %d entries", MaxReplayEntries)
	case r.Selection != nil && r.Name == "":
		return fmt.Errorf("these messages are still in %s, so name the group that should receive them again, or a backup or data directory", r.Log)
	case len(r.Undo) > maxUndone || slices.ContainsFunc(r.Undo, func(name string) bool { return len(name) != 8 }):
		return fmt.Errorf("it takes up to %d names of deletions, which have 8 characters; a dry run lists them", maxUndone)
	case r.Name == "" && r.Round > 0:
		return errors.New("a round needs a group")
	case r.Name != "":
		return group.CheckName(r.Name)
	}
	return nil
}
