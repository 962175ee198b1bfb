package logadmin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// pendingPurge is a deletion from a log whose origin was unavailable. The region that ran the operation records it in
// its control log, and every holder applies it to its own copy. Exactly one of Subject, Offsets and Before is set.
type pendingPurge struct {
	ID      string     `json:"id"`
	Stream  string     `json:"stream"`
	Subject geo.Topic  `json:"subject,omitempty"`
	Offsets geo.Ranges `json:"offsets,omitempty"`
	Before  geo.Offset `json:"before,omitempty"`
	Reason  string     `json:"reason,omitempty"`
	// Lost are those of Offsets whose loss the operator has accepted. A holder that is missing them does not wait for their repair.
	Lost geo.Ranges `json:"lost,omitempty"`

	// End is the highest offset that a reachable holder had. Later entries are deleted only if they are older than At,
	// the time of the operation in the region By.
	End geo.Offset `json:"end"`
	At  time.Time  `json:"at"`
	By  geo.Region `json:"by"`
	// Newest is the origin's timestamp of the last entry in that region.
	Newest time.Time `json:"newest,omitzero"`
}

// precedes reports whether all entries of a copy were published after the purge. Offsets alone do not show that: they
// start again at 1 if a region is added again after every copy of its log was removed.
func (p *pendingPurge) precedes(ctx context.Context, held logs.Stored, extent geo.Extent) (bool, error) {
	for first, err := range logs.Entries(ctx, held, extent.Range()) {
		if err != nil {
			return false, err
		}
		return first.When().After(p.Newest) && first.When().After(p.At.Add(geo.ClockTolerance)), nil
	}
	return false, nil
}

// purgeAck reports that a region has applied a pendingPurge.
type purgeAck struct {
	ID     string `json:"id"`
	Stream string `json:"stream"`
	// Deletion is set by the origin. Its deletions up to this number replace the purge.
	Deletion uint64 `json:"deletion,omitempty"`
}

// purgeRecord returns the control log record of a pendingPurge or a purgeAck.
func purgeRecord(kind control.Kind, id, text string, payload any) control.Record {
	data, _ := json.Marshal(payload) // both types always encode
	return control.Record{Kind: kind, Key: string(kind) + "/" + id, Text: text, Payload: control.Payload(data)}
}

// purgeState is what the control logs say about one purge. Acknowledgements may be read before the purge.
type purgeState struct {
	purge *pendingPurge
	acks  map[geo.Region]purgeAck
}

// PendingPurges holds the purges that were requested without the origins of their logs. The zero value is empty. It is
// safe for concurrent use.
type PendingPurges struct {
	mu      sync.Mutex                               // guards the fields below
	byLog   map[geo.CommitLog]map[string]*purgeState // keyed by log and purge ID
	changed sys.Notifier                             // notified by Read
}

// Read processes a control log record of the kind PurgeRequested or PurgeApplied.
func (p *PendingPurges) Read(from geo.Region, r control.Record) error {
	var ack purgeAck // its first two fields are also those of a pendingPurge
	if err := json.Unmarshal([]byte(r.Payload), &ack); err != nil {
		return fmt.Errorf("decode %s: %w", r.Key, err)
	}
	log, err := geo.ParseCommitLog(ack.Stream)
	if err != nil {
		return fmt.Errorf("decode %s: %w", r.Key, err)
	}
	var purge *pendingPurge
	if r.Kind == control.PurgeRequested {
		if err := json.Unmarshal([]byte(r.Payload), &purge); err != nil {
			return fmt.Errorf("decode %s: %w", r.Key, err)
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	state := p.state(log, ack.ID)
	if purge != nil {
		state.purge = purge
	} else {
		state.acks[from] = ack
	}
	p.changed.Notify()
	return nil
}

// state returns the state of a purge, creating it if necessary. mu must be held.
func (p *PendingPurges) state(log geo.CommitLog, id string) *purgeState {
	if p.byLog == nil {
		p.byLog = map[geo.CommitLog]map[string]*purgeState{}
	}
	if p.byLog[log] == nil {
		p.byLog[log] = map[string]*purgeState{}
	}
	if p.byLog[log][id] == nil {
		p.byLog[log][id] = &purgeState{acks: map[geo.Region]purgeAck{}}
	}
	return p.byLog[log][id]
}

// open returns the purges of a log, oldest first, that a copy must still apply if it has the origin's deletions up to
// the given number.
func (p *PendingPurges) open(log geo.CommitLog, lastDeletion uint64) (open []*pendingPurge) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, state := range p.byLog[log] {
		ack, applied := state.acks[log.Origin]
		if state.purge != nil && (!applied || lastDeletion < ack.Deletion) {
			open = append(open, state.purge)
		}
	}
	slices.SortFunc(open, func(a, b *pendingPurge) int { return a.At.Compare(b.At) })
	return open
}

// Awaited reports whether the origin of a log has yet to apply a purge.
func (p *PendingPurges) Awaited(log geo.CommitLog) bool { return len(p.open(log, ^uint64(0))) > 0 }

// hasApplied reports whether a region has applied a purge.
func (p *PendingPurges) hasApplied(log geo.CommitLog, id string, region geo.Region) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, applied := p.state(log, id).acks[region]
	return applied
}

// Obsolete reports whether r is about a purge that the log's origin has applied. Such a record may expire.
func (p *PendingPurges) Obsolete(r control.Record) bool {
	if r.Kind != control.PurgeRequested && r.Kind != control.PurgeApplied {
		return false
	}
	var ack purgeAck
	if err := json.Unmarshal([]byte(r.Payload), &ack); err != nil {
		return false
	}
	log, err := geo.ParseCommitLog(ack.Stream)
	return err == nil && p.hasApplied(log, ack.ID, log.Origin)
}

// Lifecycle implements lifecycle.Feature and lifecycle.Definer for pending purges, which must outlive the region that
// recorded them.
type Lifecycle struct{}

// Name implements lifecycle.Feature.
func (Lifecycle) Name() string { return "purges" }

// Assess implements lifecycle.Feature. No operation loses a purge.
func (Lifecycle) Assess(context.Context, lifecycle.Operation) ([]lifecycle.Consequence, error) {
	return nil, nil
}

// HandOver implements lifecycle.Feature. Every holder applies purges itself.
func (Lifecycle) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature. A rebuilt copy never stores the deleted entries.
func (Lifecycle) Recovery(*logs.Log) string { return "" }

// RecordKind implements lifecycle.Definer.
func (Lifecycle) RecordKind() control.Kind { return control.PurgeRequested }

// Supersedes implements lifecycle.Definer. A purge never changes.
func (Lifecycle) Supersedes(_, _ control.Record) bool { return false }
