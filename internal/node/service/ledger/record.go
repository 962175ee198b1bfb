package ledger

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
)

// Record is one entry in the ledger.
type Record struct {
	// ID is "<stream>/<epoch>/<offset>", followed by "/" and 16 hexadecimal digits of the digest for a second entry at
	// the same position. Put sets it.
	ID string
	// Log, Epoch and Entry.Offset are the entry's former position. Epoch is 0 if it belonged to none.
	Log   geo.CommitLog
	Epoch uint64
	// Entry is the canonical entry.
	Entry entry.Entry
	// Digest is Entry's digest. Put sets it.
	Digest entry.Digest
	// Found is the region whose copy held the entry.
	Found geo.Region
	// Reason explains why it is not in the log. It is truncated to MaxReason bytes.
	Reason string
	// Automatic permits republishing without an operator. It is not set for an entry whose contents are in doubt, or that
	// release 0.5.0 or an earlier one stored.
	Automatic bool
	// At is when the entry was removed from the log.
	At time.Time
	// RepublishedAt is when the record was closed, or zero while it is open. RepublishedAs is the entry's new position, such as
	// "ORDERS@us-east/2/10500", or the reason why it needs none, such as "purged".
	RepublishedAt time.Time
	RepublishedAs string
}

// MaxReason is how many bytes of a reason are kept.
const MaxReason = 512

// Republished reports whether the record is closed.
func (r *Record) Republished() bool { return !r.RepublishedAt.IsZero() }

// Key returns the entry's idempotency key: its message id, or else its position.
func (r *Record) Key() string { return dedupe.Key(r.Log, r.Epoch, &r.Entry) }

// firstID returns the ID of the first record at a position.
func firstID(log geo.CommitLog, epoch uint64, offset geo.Offset) string {
	return log.Stream() + "/" + strconv.FormatUint(epoch, 10) + "/" + strconv.FormatUint(uint64(offset), 10)
}

// secondID returns the ID of a further record at a position.
func secondID(firstID string, digest entry.Digest) string {
	return firstID + "/" + hex.EncodeToString(digest[:8])
}

// normalized returns r as it is stored.
func (r Record) normalized() Record {
	var h entry.Hasher
	r.Digest = h.Entry(&r.Entry)
	r.ID = firstID(r.Log, r.Epoch, r.Entry.Offset)
	if len(r.Reason) > MaxReason {
		r.Reason = strings.ToValidUTF8(r.Reason[:MaxReason], "")
	}
	r.RepublishedAt, r.RepublishedAs = time.Time{}, ""
	return r
}

// named sets a decoded record's ID to key, which must match its position.
func (r Record) named(key string) (Record, error) {
	r.ID = key
	if first := firstID(r.Log, r.Epoch, r.Entry.Offset); key != first && key != secondID(first, r.Digest) {
		return Record{}, fmt.Errorf("%w: %s is stored under %s", ErrRecord, first, key)
	}
	return r, nil
}
