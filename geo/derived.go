package geo

import "strings"

// A log's dead letters and its delayed messages are stored in logs that are named after it.
const (
	deadLetterSuffix = "-DLQ"
	delayedSuffix    = "-LATER"
)

// DeadLetterPrefix begins the subject of each dead letter: dead-letters.LOG.GROUP.SUBJECT.
const DeadLetterPrefix = "dead-letters."

// DeadLetterLog returns the name of the log that stores n's dead letters.
func (n LogName) DeadLetterLog() LogName { return n + deadLetterSuffix }

// DelayedLog returns the name of the log that stores n's delayed and transactional messages.
func (n LogName) DelayedLog() LogName { return n + delayedSuffix }

// CutDeadLetter returns the log whose DeadLetterLog is n, and true. If there is none, it returns n and false.
func (n LogName) CutDeadLetter() (LogName, bool) { return n.cut(deadLetterSuffix) }

// CutDelayed returns the log whose DelayedLog is n, and true. If there is none, it returns n and false.
func (n LogName) CutDelayed() (LogName, bool) { return n.cut(delayedSuffix) }

// Base returns n without the suffixes that DeadLetterLog and DelayedLog add.
func (n LogName) Base() LogName {
	n, _ = n.CutDeadLetter()
	n, _ = n.CutDelayed()
	return n
}

func (n LogName) cut(suffix string) (LogName, bool) {
	name, found := strings.CutSuffix(string(n), suffix)
	return LogName(name), found
}
