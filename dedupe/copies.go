package dedupe

import (
	"bytes"
	"time"

	"geomq/geo/entry"
)

// AreCopies reports whether two entries have the same Nats-Msg-Id, subject and body, and were stored within window.
// Comparing the content ensures that a reused ID never causes a different message to be skipped. Other headers are ignored,
// because a producer may count retries in them.
func AreCopies(a, b *entry.Entry, window time.Duration) bool {
	if a.When().Sub(b.When()).Abs() > window {
		return false
	}
	id := entry.Value(a.Header, entry.MessageID)
	if len(id) == 0 || !bytes.Equal(id, entry.Value(b.Header, entry.MessageID)) {
		return false
	}
	return bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Body, b.Body)
}
