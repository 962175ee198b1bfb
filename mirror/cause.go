package mirror

import "slices"

// Cause is a one-word reason why a session was refused or ended. Causes are metric labels and part of the wire format,
// so they are never renamed.
type Cause string

// Transient link errors, after which the link reconnects.
const (
	CauseDone      Cause = "done"       // one side is shutting down
	CauseLost      Cause = "lost"       // the connection broke
	CauseSilent    Cause = "silent"     // the peer timed out
	CauseDamaged   Cause = "damaged"    // bad checksum or format
	CauseSession   Cause = "session"    // a message of another session
	CauseNumber    Cause = "number"     // a frame or seal missing, repeated or out of order
	CauseOffset    Cause = "offset"     // a frame that does not continue the log
	CauseProtocol  Cause = "protocol"   // an unexpected message
	CauseCredit    Cause = "credit"     // more bytes in flight than granted
	CauseNoLog     Cause = "no_log"     // the holder has no such log (yet)
	CauseAnswering Cause = "unanswered" // no source responds in that region
	CauseLocal     Cause = "local"      // the local broker rejected a request or failed
	CauseFenced    Cause = "fenced"     // the replica's last offset is not the expected one
	CauseStale     Cause = "stale"      // the holder does not yet know an epoch that the sink knows
)

// Errors that halt a link until something changes. Most need an operator.
const (
	CauseVersion  Cause = "version"  // no common protocol version
	CauseEpochs   Cause = "epochs"   // the epoch tables contradict each other
	CauseAhead    Cause = "ahead"    // the replica has more than its holder
	CauseConflict Cause = "conflict" // two different entries at one offset
	CauseTrimmed  Cause = "trimmed"  // retention removed entries that the replica is missing
	CauseGap      Cause = "gap"      // the holder is missing an offset for no recorded reason
	CauseRefused  Cause = "refused"  // the replica cannot be created or configured as required
	CauseDenied   Cause = "denied"   // the holder's configuration does not replicate the log to the sink's region
)

// knownCauses lists the causes that this build defines.
var knownCauses = []Cause{
	CauseDone, CauseLost, CauseSilent, CauseDamaged, CauseSession, CauseNumber, CauseOffset, CauseProtocol, CauseCredit,
	CauseNoLog, CauseAnswering, CauseLocal, CauseFenced, CauseStale,
	CauseVersion, CauseEpochs, CauseAhead, CauseConflict, CauseTrimmed, CauseGap, CauseRefused, CauseDenied,
}

// sanitized returns c, or CauseProtocol if this build does not know c, so that a peer cannot create arbitrary metric
// labels.
func (c Cause) sanitized() Cause {
	if slices.Contains(knownCauses, c) {
		return c
	}
	return CauseProtocol
}

// Contradicts reports whether c means that replica and holder have diverged, so that the replica's contents imply
// nothing about the holder's.
func (c Cause) Contradicts() bool {
	return c == CauseEpochs || c == CauseAhead || c == CauseConflict
}

// Halts reports whether a link that failed with c waits for a change instead of retrying immediately.
func (c Cause) Halts() bool {
	switch c {
	case CauseVersion, CauseEpochs, CauseAhead, CauseConflict, CauseTrimmed, CauseGap, CauseRefused, CauseDenied:
		return true
	}
	return false
}
