package machine

import (
	"time"

	"geomq/geo"
)

// Event is an input to a Machine.
type Event interface{ event() }

type (
	// Response is a region's response to a query. A later response replaces it.
	Response struct {
		Region geo.Region
		// Exists is set if the region has a copy, which Extent describes.
		Exists bool
		Extent geo.Extent
		// Deletions is the number of the last deletion that it knows.
		Deletions uint64
		// LastDeleted is the highest offset that its deletions name. It may be beyond Extent, if its link lags or is paused.
		LastDeleted geo.Offset
		// Ready is set if the region serves the log to other regions.
		Ready bool
		// Scanned is set if the region has scanned its copy for unexplained gaps. Missing holds the result.
		Scanned bool
		Missing geo.Ranges
		// Heartbeat is the last heartbeat that the region received from the origin, or nil.
		Heartbeat *geo.LastHeartbeat
		// Problem is set if the region could not answer, e.g. because its broker is starting. The other fields are then
		// invalid, and the region is queried again.
		Problem string
	}
	// NoResponse reports an unanswered query, with the reason if known.
	NoResponse struct {
		Region geo.Region
		Reason string
	}
	// PulledBack reports that a PullBack has completed. Own is the log's new extent.
	PulledBack struct{ Own geo.Extent }
	// PullFailed reports that a PullBack did not complete.
	PullFailed struct {
		// Region is the holder that failed.
		Region geo.Region
		// Contradicts is set if a retry cannot help, because the holder's entries or epochs have diverged from the
		// origin's.
		Contradicts bool
		Reason      string
		// Own is the log's current extent.
		Own geo.Extent
	}
	// Executed reports that a NewEpoch or Finish has completed. Own is the log's new extent.
	Executed struct{ Own geo.Extent }
	// ScanResult is the result of scanning the origin's log and records. It is sent when Machine.NeedsScan is true,
	// and after a WriteOff or Rebuild.
	ScanResult struct {
		Own geo.Extent
		// Missing are the gaps within Own that no epoch, deletion or operation explains.
		Missing geo.Ranges
		// Lost are all offsets that were ever written off.
		Lost geo.Ranges
		// Kept are the entries that a Rebuild saved and that have not been put back.
		Kept []Kept
		// Refused is the reason why a WriteOff or Rebuild failed. The log is then unchanged.
		Refused string
	}
	// PutBackDone reports that a PutBack has ended. Own is the log's new extent. If it has not grown, the remaining
	// entries stay in the ledger.
	PutBackDone struct{ Own geo.Extent }
	// Compared reports the result of a Compare: the highest offset with equal entries, and the lowest with different ones. Each
	// is 0 if none was found.
	Compared struct {
		Region         geo.Region
		Equal, Differs geo.Offset
	}
	// Override reports that an operator wants the log opened, although nothing says where it ended.
	Override struct{}
	// Tick reports the time since the Machine was created.
	Tick struct{ Elapsed time.Duration }
)

func (Response) event()    {}
func (NoResponse) event()  {}
func (PulledBack) event()  {}
func (PullFailed) event()  {}
func (Executed) event()    {}
func (ScanResult) event()  {}
func (PutBackDone) event() {}
func (Compared) event()    {}
func (Override) event()    {}
func (Tick) event()        {}

// Kept is a range of entries of one epoch that is saved outside the log.
type Kept struct {
	Epoch uint64
	Range geo.Range
}
