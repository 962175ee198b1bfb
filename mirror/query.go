package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
)

// maxQueryBytes and maxReplyBytes limit the size of a query and of its reply, in bytes. The size of a reply is dominated by the
// log's epoch table.
const (
	maxQueryBytes = 64 << 10
	maxReplyBytes = maxHandshake
)

// Query is a query for the state of a log at a holder. It is sent as JSON; fields may be added but never renamed.
type Query struct {
	// Log is the stream name of the CommitLog.
	Log string `json:"log"`
	// To is the requesting region.
	To geo.Region `json:"to"`
	// After, if set, requests the deletions with a higher number.
	After *uint64 `json:"after,omitempty"`
	// SkipsExpired is set with After. A holder of 0.5.0 would otherwise reply with placeholders for expired deletions.
	SkipsExpired bool `json:"skips_expired,omitempty"`
	// ProvisionalAfter, if set, requests the provisional deletions with a higher number.
	ProvisionalAfter *uint64 `json:"provisional_after,omitempty"`
	// Lacking requests the offsets that are missing at the holder.
	Lacking bool `json:"lacking,omitempty"`
	// Recovering is set by an origin that is closed. The holder may then spend a request on finding its last heartbeat.
	Recovering bool `json:"recovering,omitempty"`
	// Beyond, if set, delays the reply until the log's last offset exceeds it or longPollTimeout has passed.
	Beyond *geo.Offset `json:"beyond,omitempty"`
	// Behind requests the age of the first entry after this offset.
	Behind *geo.Offset `json:"behind,omitempty"`
	// Ends requests the origin's last offset of each of these logs. If it is set, the single-log fields are ignored.
	Ends []string `json:"ends,omitempty"`
}

// HolderState is a holder's reply to a Query, sent as JSON.
type HolderState struct {
	Region geo.Region `json:"region"`
	// Exists is false if the holder has no such log, in which case Extent is not set.
	Exists bool       `json:"exists"`
	Extent geo.Extent `json:"extent"`
	// Origin reports whether the holder is the log's origin.
	Origin bool `json:"origin"`
	// Ready reports whether the holder serves the log to links. An origin does once it has recovered the log.
	Ready bool `json:"ready"`
	// Deletions is the number of the last deletion that the holder knows.
	Deletions uint64 `json:"deletions,omitempty"`
	// LastDeleted is the highest offset that the holder's deletions name, which may be beyond Extent. It is set only for
	// the log's origin.
	LastDeleted geo.Offset `json:"last_deleted,omitempty"`
	// Flushed reports whether the holder's entries are synced to disk.
	Flushed bool `json:"flushed,omitempty"`
	// Deleted holds the deletions after Query.After in wire format, or the first ones if there are many.
	Deleted [][]byte `json:"deleted,omitempty"`
	// Provisional answers Query.ProvisionalAfter as Deleted answers Query.After. ProvisionalCount counts all of them.
	Provisional      [][]byte `json:"provisional,omitempty"`
	ProvisionalCount uint64   `json:"provisional_count,omitempty"`
	// Purged is set only for the log's origin. It is the holder's current time if the holder knows of deletions that the
	// origin has yet to apply, and zero otherwise.
	Purged time.Time `json:"purged,omitzero"`
	// Looked reports whether Lacking is valid. Lacking lists, on request, the offsets within Extent that are missing
	// for no recorded reason. Looked is false if there are too many ranges.
	Looked  bool       `json:"looked,omitempty"`
	Lacking geo.Ranges `json:"lacking,omitempty"`
	// Heard is the last heartbeat that the holder received from the log's origin. It is nil if there was none since the
	// holder started.
	Heard *geo.LastHeartbeat `json:"heard,omitempty"`
	// Now is the holder's time, if Heard is set. A holder of 0.5.0 omits it.
	Now time.Time `json:"now,omitzero"`
	// Age answers Query.Behind. It is nil if there is no such entry or its age is unknown.
	Age *time.Duration `json:"age,omitempty"`
	// Ends answers Query.Ends in the same order, with nil for unknown logs.
	Ends []*Ended `json:"ends,omitempty"`
	// Problem is the reason why the query failed. If it is set, only Region is set as well.
	Problem string `json:"problem,omitempty"`
}

// HeardByLocalClock returns Heard with its time corrected for the holder's clock skew. now is when the reply arrived.
func (s *HolderState) HeardByLocalClock(now time.Time) *geo.LastHeartbeat {
	if s.Heard == nil || s.Now.IsZero() {
		return s.Heard
	}
	heard := *s.Heard
	heard.At = now.Add(heard.At.Sub(s.Now))
	return &heard
}

// Answer handles one Query. It returns a HolderState as JSON for any input, with Problem set on failure, and takes at most
// inspectTimeout.
func (s *Sources) Answer(ctx context.Context, query []byte) []byte {
	state, err := s.holderState(ctx, query)
	if err != nil {
		state = HolderState{Region: s.Region, Problem: err.Error()}
	}
	text, err := json.Marshal(state)
	if err != nil || len(text) > maxReplyBytes {
		text, _ = json.Marshal(HolderState{Region: s.Region, Problem: "the reply is too long"}) // two strings: cannot fail
	}
	return text
}

func (s *Sources) holderState(ctx context.Context, query []byte) (HolderState, error) {
	var a Query
	if len(query) > maxQueryBytes {
		return HolderState{}, fmt.Errorf("%w: a query of %d bytes", ErrMessage, len(query))
	}
	if err := json.Unmarshal(query, &a); err != nil {
		return HolderState{}, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	if len(a.Ends) > 0 {
		return HolderState{Region: s.Region, Ends: s.ends(ctx, a.Ends, a.To)}, nil
	}
	id, err := geo.ParseCommitLog(a.Log)
	if err != nil {
		return HolderState{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	state := HolderState{Region: s.Region, Origin: id.Origin == s.Region}
	log, err := s.Holder.Held(ctx, id)
	if errors.Is(err, ErrNoLog) {
		return state, nil
	}
	if err != nil {
		return HolderState{}, err
	}
	if state.Extent, err = extentBeyond(ctx, log, a.Beyond); err != nil {
		return HolderState{}, err
	}
	state.Exists = true
	state.Ready = s.ready(id)
	state.Flushed = s.Flushed != nil && s.Flushed(id)
	if s.Heard != nil {
		state.Heard = s.Heard(ctx, id, a.Recovering)
	}
	if state.Heard != nil {
		state.Now = time.Now()
	}
	if a.Behind != nil && state.Origin && state.Extent.Last > *a.Behind {
		if state.Age, err = ageAfter(ctx, log, *a.Behind); err != nil {
			return HolderState{}, err
		}
	}
	if a.Lacking {
		if state.Lacking, state.Looked, err = missingOf(ctx, log); err != nil {
			return HolderState{}, err
		}
	}
	if a.After != nil {
		if state.Deleted, err = encodedDeletions(ctx, log, *a.After); err != nil {
			return HolderState{}, err
		}
	}
	if a.To == id.Origin && a.Beyond == nil { // the frequent queries of confirmed publishes set Beyond
		if state.LastDeleted, err = lastDeleted(ctx, log); err != nil {
			return HolderState{}, err
		}
		if s.Purged != nil && s.Purged(ctx, id) {
			state.Purged = time.Now()
		}
	}
	if a.ProvisionalAfter != nil {
		if err := answerProvisional(ctx, log, *a.ProvisionalAfter, &state); err != nil {
			return HolderState{}, err
		}
	}
	state.Deletions, err = lastDeletion(ctx, log)
	return state, err
}

// encodedDeletions returns as many of the deletions above number after as fit in a reply.
func encodedDeletions(ctx context.Context, log HeldLog, after uint64) (notes [][]byte, err error) {
	page, err := log.Deletions(ctx, after)
	if err != nil {
		return nil, fmt.Errorf("read the deletions after number %d: %w", after, err)
	}
	remaining := maxDeletedBytes
	for _, d := range page {
		if remaining <= 0 {
			break
		}
		note := Encode(nil, &DeletionNote{Deletion: d})
		notes = append(notes, note)
		remaining -= len(note)
	}
	return notes, nil
}

const (
	// longPollTimeout is how long a Query may wait for an offset. It is short because a partition can only be detected
	// by a missing reply.
	longPollTimeout = 500 * time.Millisecond
	// The log's end is polled with backoff from minPollInterval to maxPollInterval: an awaited entry usually arrives
	// either immediately or much later.
	minPollInterval = time.Millisecond
	maxPollInterval = 16 * time.Millisecond
	// notifiedPollInterval applies to a WriteNotifier, which may stop notifying, as after a leader change.
	notifiedPollInterval = 50 * time.Millisecond
)

// WriteNotifier is an optional interface of a HeldLog, with which a query need not poll for new entries.
type WriteNotifier interface {
	// Written returns a channel that is closed when the next entry is stored, or nil if that cannot be observed.
	Written() <-chan struct{}
}

// extentBeyond returns the extent of log. If beyond is not nil, it first waits up to longPollTimeout for the log to
// grow past it.
func extentBeyond(ctx context.Context, log HeldLog, beyond *geo.Offset) (geo.Extent, error) {
	start := time.Now()
	for pause := minPollInterval; ; pause = min(2*pause, maxPollInterval) {
		var written <-chan struct{}
		if notifier, ok := innermost(log).(WriteNotifier); ok && beyond != nil {
			written = notifier.Written()
		}
		if written != nil {
			pause = notifiedPollInterval
		}
		extent, err := log.Extent(ctx)
		if err != nil || beyond == nil || extent.Last > *beyond || time.Since(start) > longPollTimeout {
			return extent, err
		}
		select {
		case <-ctx.Done():
			return extent, nil
		case <-written:
		case <-time.After(pause):
		}
	}
}

// maxMissingRanges limits the missing ranges in a reply, which must fit in one message.
const maxMissingRanges = 256

// innermost unwraps log.
func innermost(log HeldLog) HeldLog {
	for {
		wrapped, ok := log.(interface{ Unwrap() HeldLog })
		if !ok {
			return log
		}
		log = wrapped.Unwrap()
	}
}

// GapReporter is an optional interface of a HeldLog. An origin repairs a gap only from holders that implement it.
type GapReporter interface {
	// Lacking returns the offsets that the log is missing for no recorded reason.
	Lacking(context.Context) (geo.Ranges, error)
}

// missingOf returns the offsets that log is missing for no recorded reason, if log supports the query.
func missingOf(ctx context.Context, log HeldLog) (missing geo.Ranges, checked bool, err error) {
	s, ok := innermost(log).(GapReporter)
	if !ok {
		return nil, false, nil
	}
	if missing, err = s.Lacking(ctx); err != nil || len(missing) > maxMissingRanges {
		return nil, false, err
	}
	return missing, true, nil
}

// maxDeletedBytes limits the size of the deletions in a reply, not counting the last one. It leaves space for the epoch
// table even if the last one has the maximum size, after base64 encoding.
const maxDeletedBytes = 4 << 10

// QueryHolder queries region to for the state of log on behalf of region self, and also returns the latency of the query.
// A HolderState with a Problem is not an error. The error wraps ErrMessage if the reply is inconsistent, ErrNoSource if
// there is no responder, and otherwise the error of a.
func QueryHolder(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region) (HolderState, time.Duration, error) {
	return queryHolder(ctx, a, to, log, Query{Log: log.Stream(), To: self})
}

// QueryMissing is like QueryHolder but also requests the offsets that are missing at the holder.
func QueryMissing(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region) (HolderState, time.Duration, error) {
	return queryHolder(ctx, a, to, log, Query{Log: log.Stream(), To: self, Lacking: true})
}

// QueryForRecovery is like QueryHolder, or like QueryMissing if lacking is set, for an origin that is recovering.
func QueryForRecovery(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, lacking bool) (HolderState, error) {
	state, _, err := queryHolder(ctx, a, to, log, Query{Log: log.Stream(), To: log.Origin, Lacking: lacking, Recovering: true})
	return state, err
}

// QueryBeyond is like QueryHolder but lets the holder wait up to half a second for its log to grow past an offset.
func QueryBeyond(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region, beyond geo.Offset) (HolderState, error) {
	state, _, err := queryHolder(ctx, a, to, log, Query{Log: log.Stream(), To: self, Beyond: &beyond})
	return state, err
}

// QueryDeletions queries region to, on behalf of region self, for the deletions of log that are numbered higher than
// after. It returns the first batch and the number of the last deletion that the holder knows; if that is higher, the
// caller queries again. Errors are as for QueryHolder, except that a Problem is an error too.
func QueryDeletions(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, self geo.Region, after uint64) ([]geo.Deletion, uint64, error) {
	state, _, err := queryHolder(ctx, a, to, log, Query{Log: log.Stream(), To: self, After: &after, SkipsExpired: true})
	if err == nil && state.Problem != "" {
		err = fmt.Errorf("%s cannot list the deletions of %s: %s", to, log, state.Problem)
	}
	if err != nil {
		return nil, 0, err
	}
	deleted, err := decodeDeletions(state.Deleted, after)
	if err != nil {
		return nil, 0, fmt.Errorf("the deletions of %s in %s: %w", log, to, err)
	}
	return deleted, state.Deletions, nil
}

// decodeDeletions decodes the deletions of a reply, whose numbers must ascend from after.
func decodeDeletions(notes [][]byte, after uint64) (deletions []geo.Deletion, err error) {
	for _, note := range notes {
		m, err := Decode(note)
		if err != nil {
			return nil, err
		}
		d, ok := m.(*DeletionNote)
		if !ok || d.Deletion.Number <= after {
			return nil, fmt.Errorf("%w: expected a deletion after number %d", ErrMessage, after)
		}
		d.Deletion.AfterExpired = d.Deletion.Number > after+1
		deletions = append(deletions, d.Deletion)
		after = d.Deletion.Number
	}
	return deletions, nil
}

func queryHolder(ctx context.Context, a Querier, to geo.Region, log geo.CommitLog, query Query) (HolderState, time.Duration, error) {
	request, err := json.Marshal(query)
	if err != nil {
		return HolderState{}, 0, fmt.Errorf("query %s for %s: %w", to, log, err)
	}
	start := time.Now()
	answer, err := a.Ask(ctx, to, request)
	elapsed := time.Since(start)
	if err != nil {
		return HolderState{}, elapsed, fmt.Errorf("query %s for %s: %w", to, log, err)
	}
	state, err := parseHolderState(answer, to, log)
	if err != nil {
		return HolderState{}, elapsed, fmt.Errorf("the reply of %s for %s: %w", to, log, err)
	}
	return state, elapsed, nil
}

func parseHolderState(answer []byte, to geo.Region, log geo.CommitLog) (HolderState, error) {
	var s HolderState
	if len(answer) > maxReplyBytes {
		return s, fmt.Errorf("%w: %d bytes", ErrMessage, len(answer))
	}
	if err := json.Unmarshal(answer, &s); err != nil {
		return s, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	switch {
	case s.Region != to:
		return s, fmt.Errorf("%w: it comes from region %q", ErrMessage, s.Region)
	case s.Problem != "":
		return HolderState{Region: s.Region, Problem: s.Problem}, nil
	case s.Origin != (log.Origin == to):
		return s, fmt.Errorf("%w: it disagrees on which region is the log's origin", ErrMessage)
	case !s.Exists:
		return HolderState{Region: s.Region, Origin: s.Origin}, nil
	case s.Extent.First > s.Extent.Last+1:
		return s, fmt.Errorf("%w: its first offset %d is after its last offset %d", ErrMessage, s.Extent.First, s.Extent.Last)
	}
	if err := s.Extent.Epochs.Validate(); err != nil {
		return s, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	return s, nil
}
