package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// maxRequestBytes leaves room for the largest message that nats-server accepts, and is below the limit of a chunk.
	maxRequestBytes = 72 << 20
	// maxOffset leaves more offsets than producers can use up.
	maxOffset = shard.MaxOffset / 2
)

// Request changes a part, if all of its conditions hold. Zero fields are ignored. The methods of shard.Tail describe the changes.
// They are made in the order of the fields, and after ErrUnknown any prefix of them may have been made.
type Request struct {
	Part geo.CommitLog

	// IfNext is the offset after the part's last one. Append and Chunks require it.
	IfNext geo.Offset `json:",omitzero"`
	// IfMetadata has the values of some keys, with "" for a key that must be absent.
	IfMetadata map[string]string `json:",omitzero"`
	// IfOpen requires a part that accepts producers, and IfClosed one that does not.
	IfOpen   bool `json:",omitzero"`
	IfClosed bool `json:",omitzero"`
	// IfNumber is the part's shard.Info.Number.
	IfNumber uint64 `json:",omitzero"`
	// IfLeader is the leadership under which the request must be executed.
	IfLeader Leadership `json:",omitzero"`

	// With a Config, Do also waits until the part receives the publishes that it should, unless NoWait is set.
	NoWait   bool              `json:",omitzero"`
	Config   *shard.Config     `json:",omitzero"`
	Metadata map[string]string `json:",omitzero"`
	Created  time.Time         `json:",omitzero"`
	// Chunks is an export of package commitlog that begins at IfNext. A request with it has no Append.
	Chunks  []byte    `json:",omitzero"`
	covered geo.Range // by Chunks, once they are validated
	// Append and Restore have entries with ascending offsets.
	Append  []entry.Entry `json:",omitzero"`
	Delete  geo.Ranges    `json:",omitzero"`
	Restore []entry.Entry `json:",omitzero"`
	// Skip is the last offset to skip, Lose the last one to add as damage, and Epoch the first one of a new epoch.
	Skip    geo.Offset `json:",omitzero"`
	Lose    geo.Offset `json:",omitzero"`
	Epoch   geo.Offset `json:",omitzero"`
	Unclean bool       `json:",omitzero"`
	// Trim is the first offset to keep.
	Trim geo.Offset `json:",omitzero"`
	// Cursors is added to shard.Info.Cursors. With IsSnapshot, it replaces them.
	Cursors    []byte `json:",omitzero"`
	IsSnapshot bool   `json:",omitzero"`
	// Sync makes everything durable that the part has committed, even with shard.Config.Lazy.
	Sync bool `json:",omitzero"`
}

// Do has the leader of a part execute a request, and returns once that is committed. It does not keep r.
func (e *Engine) Do(ctx context.Context, r Request) error {
	if _, err := e.request(ctx, &call{Op: opChange, Request: r}); err != nil {
		return fmt.Errorf("change %s: %w", r.Part, err)
	}
	return nil
}

// request has the leader of c.Request.Part execute c.
func (e *Engine) request(ctx context.Context, c *call) (result reply, err error) {
	r := &c.Request
	if err := r.validate(); err != nil {
		return reply{}, err
	}
	ctx, stopRetrying := context.WithCancel(ctx)
	defer stopRetrying()
	err = e.retry(ctx, func() error {
		d := e.directory.Load()
		if name := e.shardOf(d, r.Part); name != "" {
			c.Shard = name
			var err error
			result, err = e.forward(ctx, c)
			if c.Op == opRead && errors.Is(err, errBrokerDown) {
				stopRetrying()
			}
			if !errors.Is(err, ErrNoPart) {
				return err
			}
		}
		if err := e.changeDirectory(ctx, d, []string{partKey(r.Part)}, nil); err != nil { // the part may be elsewhere
			return fmt.Errorf("%w: find its shard: %v", ErrUnavailable, err)
		}
		return ErrNoPart
	}, ErrUnavailable)
	return result, err
}

// validate returns ErrInvalid for a request of a caller.
func (r *Request) validate() error {
	if parsed, err := parseID(r.Part.Stream()); err != nil || parsed != r.Part {
		return fmt.Errorf("%w: that is not the name of a log", ErrInvalid)
	}
	return r.validateChanges()
}

// validateChanges returns ErrInvalid for whatever the Writer or the state machine would not accept.
func (r *Request) validateChanges() error {
	if err := r.validateChunks(); err != nil {
		return err
	}
	size := len(r.Chunks) + len(r.Cursors) + 16*len(r.Delete)
	for _, entries := range [][]entry.Entry{r.Append, r.Restore} {
		previous := geo.Offset(0)
		for i := range entries {
			e := &entries[i]
			if e.Offset <= previous || e.Offset > maxOffset || len(e.Subject) == 0 {
				return fmt.Errorf("%w: the entry at offset %d is out of order, or has no subject", ErrInvalid, e.Offset)
			}
			previous = e.Offset
			size += e.Size()
		}
	}
	for _, metadata := range []map[string]string{r.IfMetadata, r.Metadata} {
		for key, value := range metadata {
			if !utf8.ValidString(key) || !utf8.ValidString(value) {
				return fmt.Errorf("%w: the metadata %q is not UTF-8", ErrInvalid, key)
			}
			size += len(key) + len(value)
		}
	}
	isInvalid := func(offsets geo.Range) bool {
		return offsets.First == 0 || offsets.Len() == 0 || offsets.Last > shard.MaxOffset
	}
	switch {
	case size > maxRequestBytes:
		return fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrInvalid, size, maxRequestBytes)
	case len(r.Append) > 0 && (r.IfNext == 0 || r.Append[0].Offset < r.IfNext):
		return fmt.Errorf("%w: an append needs an expected offset, at or before its first entry", ErrInvalid)
	case max(r.Skip, r.Lose, r.Epoch) > maxOffset, slices.ContainsFunc(r.Delete, isInvalid):
		return fmt.Errorf("%w: an offset is out of range", ErrInvalid)
	case r.Config != nil && (r.Config.History < 0 || r.Config.DedupeWindow < 0):
		return fmt.Errorf("%w: the history or the duplicate window is negative", ErrInvalid)
	}
	return nil
}

func (r *Request) validateChunks() error {
	if len(r.Chunks) == 0 || r.covered != (geo.Range{}) {
		return nil
	}
	covered, err := commitlog.Covered(r.Chunks)
	if err != nil || covered.First != r.IfNext || covered.Last > maxOffset || len(r.Append) > 0 {
		return fmt.Errorf("%w: the chunks are corrupt, or do not begin at the expected offset", ErrInvalid)
	}
	r.covered = covered
	return nil
}

// check returns ErrConflict if a condition does not hold.
func (r *Request) check(t *shard.Tail) error {
	if r.IfNext != 0 && r.IfNext != t.Next() {
		return fmt.Errorf("%w: the next offset is %d, not %d", ErrConflict, t.Next(), r.IfNext)
	}
	if r.IfNumber != 0 && r.IfNumber != t.Number() {
		return fmt.Errorf("%w: the log has been removed and created again", ErrConflict)
	}
	if r.IfOpen && !t.Open() {
		return fmt.Errorf("%w: the log is closed to producers", ErrConflict)
	}
	if r.IfClosed && t.Open() {
		return fmt.Errorf("%w: the log is open to producers", ErrConflict)
	}
	for key, value := range r.IfMetadata {
		if t.Metadata(key) != value {
			return fmt.Errorf("%w: the metadata %q has another value", ErrConflict, key)
		}
	}
	return nil
}

// apply adds the records of a valid request.
func (r *Request) apply(t *shard.Tail) {
	if r.Config != nil {
		t.Configure(*r.Config)
	}
	if len(r.Metadata) > 0 {
		_ = t.SetMetadata(r.Metadata) // it is UTF-8
	}
	if !r.Created.IsZero() {
		t.SetCreated(r.Created)
	}
	t.Import(r.Chunks, r.covered)
	for i := range r.Append {
		t.Append(&r.Append[i])
	}
	t.Delete(r.Delete)
	if len(r.Restore) > 0 {
		t.Restore(r.Restore)
	}
	t.Skip(r.Skip)
	t.Lose(r.Lose)
	if r.Epoch > 0 {
		t.BeginEpoch(r.Epoch)
	}
	if r.Unclean {
		t.MarkUnclean()
	}
	if r.Trim > 0 {
		t.Trim(r.Trim)
	}
	if len(r.Cursors) > 0 || r.IsSnapshot {
		t.SaveCursors(r.Cursors, r.IsSnapshot)
	}
}
