package broker

import (
	"errors"

	"geomq/internal/broker/cluster"
	"geomq/internal/broker/embedded"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/storage"
	"geomq/internal/broker/streams"
)

var (
	// ErrPortBusy is returned by Open, as a *PortBusyError, if another process listens on one of the broker's
	// addresses.
	ErrPortBusy = embedded.ErrPortBusy
	// ErrNameInUse is returned by Open, as a *NameInUseError, if the cluster has a running server of the same name.
	ErrNameInUse = embedded.ErrNameInUse
	// ErrConfig is wrapped by errors that describe an invalid Config.
	ErrConfig = embedded.ErrConfig
	// ErrStart means that the server failed to start. The wrapping error has the server's last logged error.
	ErrStart = embedded.ErrStart
	// ErrEngine is returned by Failing, and to writers that get no response, if the server's storage has stopped
	// accepting writes. The usual cause is a full disk. Free up space, then call Restart.
	ErrEngine = embedded.ErrEngine
	// ErrNoLog is returned for a CommitLog that this cluster does not hold.
	ErrNoLog = errors.New("no such log in this cluster")
	// ErrNoEntry is returned if there is no entry at the requested offset.
	ErrNoEntry = storage.ErrNoEntry
	// ErrSequence is returned by Append, as a *SequenceError, if the offsets are not consecutive. Nothing was sent, and
	// the Appender remains usable.
	ErrSequence = storage.ErrSequence
	// ErrDoubt is returned by Unfence if the log may have lost its newest entries. Recover it as after a power failure,
	// then call Trust.
	ErrDoubt = storage.ErrDoubt
	// ErrRole is returned if an origin's method is called on a replica, or vice versa. It indicates a bug in the
	// caller.
	ErrRole = streams.ErrRole
)

// ErrStillLeads is returned by HandOver if no other broker can take over the remaining streams. Retry when the others
// have caught up.
var ErrStillLeads = cluster.ErrStillLeads

// Error types with details.
type (
	// ConflictError is ErrConflict with a description of each difference.
	ConflictError = jsapi.ConflictError
	// PortBusyError is ErrPortBusy with the address.
	PortBusyError = embedded.PortBusyError
	// NameInUseError is ErrNameInUse with the name and the cluster.
	NameInUseError = embedded.NameInUseError
	// SequenceError is ErrSequence with the offsets.
	SequenceError = storage.SequenceError
	// FencedError is ErrFenced with the stream's actual last offset.
	FencedError = jsapi.FencedError
)

var (
	// ErrConflict is returned, as a *ConflictError, if a stream of the log's name exists with a different
	// configuration.
	ErrConflict = jsapi.ErrConflict
	// ErrFenced stops an Appender if the stream does not end at the expected offset (*FencedError) or another Appender
	// was opened. There is another writer, or an earlier Appender's entries arrived late. Resynchronise from Extent.
	ErrFenced = jsapi.ErrFenced
	// ErrRefused stops an Appender whose entry the server rejected. The wrapping error has the reason, which may be
	// temporary.
	ErrRefused = jsapi.ErrRefused
	// ErrSilent stops a Reader that receives no heartbeats, or an Appender that receives no acks. Resynchronise from
	// Extent and open a new one.
	ErrSilent = jsapi.ErrSilent
	// ErrClosed is returned by a Broker, Reader or Appender after Close.
	ErrClosed = jsapi.ErrClosed
)

// Errors of readers.
var (
	// ErrBeyondEnd is returned by reads and by Trim for an offset after the next one to be written. Retry within the
	// log's Extent.
	ErrBeyondEnd = storage.ErrBeyondEnd
	// ErrReadGap stops a Reader that missed a delivery. Open a new one after the last offset returned.
	ErrReadGap = storage.ErrReadGap
	// ErrReader stops a Reader on a server error, such as a deleted consumer. Open a new one.
	ErrReader = storage.ErrReader
)

// ErrMetadata means that a log's stream metadata cannot be parsed, because something other than geomq modified it. The
// metadata must be restored.
var ErrMetadata = streams.ErrMetadata

// Temporary reports whether a retry may succeed shortly, for example after a leader election.
func Temporary(err error) bool { return jsapi.Temporary(err) }
