package mirror

import (
	"context"
	"errors"
	"time"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// Errors that implementations of the interfaces below return, and that links and sources act on.
var (
	// ErrNoLog indicates that this cluster does not hold the log (yet).
	ErrNoLog = errors.New("no such log here")
	// ErrFenced indicates that an append was rejected because the replica's last offset is not the expected one. The
	// session ends, and the next one resumes at the replica's actual end.
	ErrFenced = errors.New("the replica ends at an unexpected offset")
	// ErrStream indicates that a replica cannot be created, or exists and is unusable as a replica. The link
	// halts until an operator intervenes.
	ErrStream = errors.New("unusable stream")
	// ErrSealed indicates that a block already has a different seal. The link halts, because origin and replica have
	// diverged.
	ErrSealed = errors.New("block already has a different seal")
	// ErrNoSource indicates that no source is listening in the holder's region.
	ErrNoSource = errors.New("no source answers")
)

// Reader returns a log's entries in offset order.
type Reader interface {
	// Next blocks until at least one entry is available and returns all available entries. They are valid until the
	// next call. If ctx is cancelled, Next returns its error and loses no entries.
	Next(ctx context.Context) ([]entry.Entry, error)
	Close() error
}

// ChunkReader is a Reader of a log that is stored in chunks.
type ChunkReader interface {
	Reader
	// NextChunks is like Next for a caller that reads each entry once. It also returns stored chunks that the entries include
	// whole, which the caller may keep. With storedOnly, it may wait until the entries are in a stored chunk.
	NextChunks(ctx context.Context, storedOnly bool) ([]entry.Entry, []chunk.Packed, error)
}

// HeldLog is a readable CommitLog in this cluster, either origin or replica.
type HeldLog interface {
	Extent(ctx context.Context) (geo.Extent, error)
	// Read starts at the first existing offset at or after from.
	Read(ctx context.Context, from geo.Offset) (Reader, error)
	// Seals returns the stored seals of blocks first to last, in ascending order.
	Seals(ctx context.Context, first, last geo.Block) ([]geo.Seal, error)
	// Deletions returns up to 256 records of entries that the origin deleted, with numbers above after, in ascending
	// order. The numbers are consecutive, but start later if the first records have expired.
	Deletions(ctx context.Context, after uint64) ([]geo.Deletion, error)
}

// Holder opens the logs of this cluster for sources.
type Holder interface {
	// Held returns ErrNoLog if the log is not here.
	Held(ctx context.Context, log geo.CommitLog) (HeldLog, error)
}

// SealedLog is a CommitLog whose seals are stored in this cluster.
type SealedLog interface {
	HeldLog
	// Unsealed returns the first block without a stored seal.
	Unsealed(ctx context.Context) (geo.Block, error)
	// PutSeal stores a seal permanently. It is idempotent, and returns ErrSealed if the block already has a different
	// seal.
	PutSeal(ctx context.Context, seal geo.Seal) error
}

// OriginLog is a CommitLog that this region writes and seals.
type OriginLog interface {
	SealedLog
	// DropSeals removes the seals of blocks that end after last.
	DropSeals(ctx context.Context, last geo.Offset) error
	// TrimSeals removes the seals of blocks that end before first.
	TrimSeals(ctx context.Context, first geo.Offset) error
}

// Replica is the writable local copy of another region's CommitLog.
type Replica interface {
	SealedLog
	// Append returns an Appender that writes after last, which must be the replica's last offset. applied is called
	// from a single goroutine with each new last offset.
	Append(ctx context.Context, last geo.Offset, applied func(geo.Offset)) (Appender, error)
	// Trim removes the entries before first.
	Trim(ctx context.Context, first geo.Offset) error
	// SetEpochs stores an epoch table that extends the current one.
	SetEpochs(ctx context.Context, epochs geo.Epochs) error
	// Retire moves entries that are no longer part of the log to the ledger, and then removes them from the replica. It
	// is idempotent.
	Retire(ctx context.Context, r geo.Range, reason string) error
	// DropSeals removes the seals of blocks that end after last.
	DropSeals(ctx context.Context, last geo.Offset) error
	// Delete removes the entries that d names, if present, and then records d. It is idempotent. If d.AfterExpired is
	// set, it also removes all entries up to the end of d's block.
	Delete(ctx context.Context, d geo.Deletion) error
	// Gaps returns the offsets that an operator has accepted as lost for this replica.
	Gaps(ctx context.Context) (geo.Ranges, error)
}

// Appender appends to a replica.
type Appender interface {
	// Append sends consecutive entries to the broker and returns before they are applied. It blocks while too much is
	// in flight. The caller may reuse entries when it returns.
	Append(ctx context.Context, entries []entry.Entry) error
	// AppendChunks is like Append for the entries of consecutive, valid chunks. Their Kept is their Time plus skew.
	AppendChunks(ctx context.Context, chunks []chunk.Packed, skew time.Duration) error
	// Skip turns the offsets after the last appended entry, up to through, into holes, and waits until that is done.
	Skip(ctx context.Context, through geo.Offset) error
	// Done is closed when the appender has failed; Err returns the reason.
	Done() <-chan struct{}
	Err() error
	Close() error
}

// Replicas opens this cluster's replicas for sinks.
type Replicas interface {
	// Open returns ErrNoLog if there is no replica yet. It removes the placeholders that an interrupted Appender left
	// at offsets that should be holes.
	Open(ctx context.Context, log geo.CommitLog) (Replica, error)
	// Create creates a replica whose first offset will be first.
	Create(ctx context.Context, log geo.CommitLog, first geo.Offset, epochs geo.Epochs) (Replica, error)
}

// Conn carries the messages of one session in order. It may lose the connection or whole messages, but not parts of
// one; the protocol detects both.
type Conn interface {
	// Send may keep data until the peer has received it.
	Send(ctx context.Context, data []byte) error
	// Receive returns a message that the caller owns. It returns ErrNoSource if the Hello had no responder.
	Receive(ctx context.Context) ([]byte, error)
	Close() error
}

// Querier sends a Query to any source of a region and returns the reply. It returns ErrNoSource if there is no responder.
type Querier interface {
	Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error)
}

// RoundTripper is a Conn that reports the round-trip time to the peer's broker, measured when it was opened.
type RoundTripper interface{ RoundTrip() time.Duration }

// Counter is a Conn that reports the bytes received, including those of incomplete messages. Without it, a slow message
// is indistinguishable from an unresponsive peer.
type Counter interface{ Came() uint64 }

// Dialer opens a Conn into another region and sends the first message on it.
type Dialer interface {
	Dial(ctx context.Context, to geo.Region, hello []byte) (Conn, error)
}
