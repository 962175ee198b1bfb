package recovery

import (
	"bytes"
	"log/slog"
	"testing"

	"geomq/internal/node/service/checkpoint"
)

// A new directory had no earlier run, so there is nothing to scan or log.
func TestNewDirLogsNoRecoveryScan(t *testing.T) {
	dir, log := t.TempDir(), new(bytes.Buffer)
	dataDir, err := checkpoint.OpenDataDir(dir, "us-east", false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if dataDir.UncleanReason() == "" {
		t.Error("a directory without a shutdown marker is trusted")
	}
	if _, err := RepairStreams(dir, dataDir.UncleanReason(), dataDir.KilledIn(), false, slog.New(slog.NewTextHandler(log, nil))); err != nil || log.Len() > 0 {
		t.Errorf("%v, %s", err, log)
	}
}
