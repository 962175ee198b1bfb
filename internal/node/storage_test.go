package node_test

import (
	"path/filepath"
	"testing"

	"geomq/broker"
	"geomq/broker/log/logstore"
)

// logsDir returns the directory that has the logs of a data directory.
func logsDir(data string) string {
	if broker.UsesEngine {
		return logstore.Dir(data)
	}
	return filepath.Join(data, "jetstream")
}

// skipOnEngine skips a test of something that only JetStream's store has.
func skipOnEngine(t *testing.T, subject string) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store has " + subject)
	}
}
