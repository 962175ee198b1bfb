package broker

import "testing"

// skipOnEngine skips a test of something that only JetStream's store has.
func skipOnEngine(t *testing.T, subject string) {
	if UsesEngine {
		t.Skip("only JetStream's store has " + subject)
	}
}
