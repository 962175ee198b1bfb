package api

import (
	"context"
	"time"

	"geomq/geo"
)

// LedgerRecord describes an orphaned entry: one that was acknowledged but is no longer in its log.
type LedgerRecord struct {
	// ID is "<stream>/<epoch>/<offset>", followed by "/" and part of the digest for a second entry at the same
	// position. Region is the region whose ledger holds it. Two regions may use one ID for different entries, so
	// compare Digest too.
	ID     string     `json:"id"`
	Digest string     `json:"digest"`
	Region geo.Region `json:"region"`
	// Node is the node whose ledger holds it, or empty if the region's nodes share a ledger.
	Node   string     `json:"node,omitempty"`
	Log    string     `json:"log"`
	Epoch  uint64     `json:"epoch"`
	Offset geo.Offset `json:"offset"`
	// Found and Reason record when and why it was added to the ledger.
	Found  time.Time `json:"found"`
	Reason string    `json:"reason"`
	// Automatic reports whether the entry may be republished without an operator.
	Automatic bool `json:"automatic,omitempty"`
	// Time, Subject, Key and Size are the entry's; Key is its idempotency key.
	Time    time.Time `json:"time"`
	Subject string    `json:"subject"`
	Key     string    `json:"key"`
	Size    uint64    `json:"size"`
	// Again is where the entry was republished, or why it need not be. It is nil while the record is open.
	Again *Republished `json:"again,omitempty"`
}

// Republished records where a ledger entry was republished.
type Republished struct {
	// ID is the ledger record's ID. As is the new position in the same format, such as "ORDERS@us-east/2/10500",
	// or one of the constants below.
	ID string    `json:"id"`
	As string    `json:"as"`
	At time.Time `json:"at"`
	// Duplicate reports whether the log already had the key at that position.
	Duplicate bool `json:"duplicate,omitempty"`
}

// The values of Republished.As for records that were closed without a publish.
const (
	// OrphanDiscarded means that an operator has given the entry up.
	OrphanDiscarded = "discarded"
	// OrphanPurged means that a purge or a deletion covers the entry.
	OrphanPurged = "purged"
	// OrphanSettled means that the entry is a delayed message that was already delivered or dropped, or is the record of
	// such an outcome.
	OrphanSettled = "settled"
)

// LedgerEntry is a record with its whole entry.
type LedgerEntry struct {
	LedgerRecord
	Entry EntryView `json:"entry"`
}

// LedgerQuery selects a page of one ledger.
type LedgerQuery struct {
	// Node selects a node's ledger. Empty means any node of the region.
	Node string
	// Stream selects one CommitLog. Empty means all.
	Stream string
	// Open excludes republished entries.
	Open bool
	// After is the previous page's Next, or the ID of its last record.
	After string
	// Limit is the page size, from 1 to 1,000.
	Limit int
}

// LedgerPage is a page of ledger records in write order.
type LedgerPage struct {
	// Node is the node that owns this ledger, or empty if the region's nodes share it.
	Node    string         `json:"node,omitempty"`
	Records []LedgerRecord `json:"records"`
	// Next is the cursor for the next page, or empty on the last page.
	Next string `json:"next,omitempty"`
	// Problem describes anything that could not be read, such as a corrupt record.
	Problem string `json:"problem,omitempty"`
}

// ListLedger returns a page of this node's ledger, which its region may share. It wraps ErrBadRequest for an invalid After.
type ListLedger func(context.Context, LedgerQuery) (LedgerPage, error)

// ReadLedgerEntry returns one record. It wraps ErrNotFound for an unknown id.
type ReadLedgerEntry func(ctx context.Context, id string) (LedgerEntry, error)
