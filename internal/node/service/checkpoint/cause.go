package checkpoint

// Cause classifies the reason why a log is unclean. Most reasons are only shown to operators, but some change the recovery.
type Cause int

const (
	// OtherCause stands for all reasons that do not change the recovery.
	OtherCause Cause = iota
	// HandedOver means that the region has a new master. That cannot lose entries in the middle of a log.
	HandedOver
	// Rebuilding is recorded before a log's stream is removed to be fetched again. It tells the next start that the ledger may
	// hold entries that belong back in the log.
	Rebuilding
)

// storedReasons are written to the shutdown marker, which other releases read too, so they must not change.
var storedReasons = map[Cause]string{
	HandedOver: "its master is a new one",
	Rebuilding: "it is being made anew from other regions, since offsets were lacking in its middle",
}

// CauseOf decodes the reason why a log is unclean.
func CauseOf(reason string) Cause {
	for cause, stored := range storedReasons {
		if reason == stored {
			return cause
		}
	}
	return OtherCause
}

// Reason returns the text that is stored and shown for c, or "" for OtherCause.
func (c Cause) Reason() string { return storedReasons[c] }
