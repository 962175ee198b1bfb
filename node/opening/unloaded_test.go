package opening

import (
	"bytes"
	"log/slog"
	"testing"

	"geomq/node/marks"
)

// A new directory had no earlier run, so there is nothing to scan or log.
func TestANewFolderSaysNothingOfAnEarlierRun(t *testing.T) {
	folder, log := t.TempDir(), new(bytes.Buffer)
	tails, err := marks.OpenFolder(folder, "us-east", false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if tails.Doubt() == "" {
		t.Error("a directory without a shutdown marker is trusted")
	}
	if _, err := MendStreams(folder, tails.Doubt(), false, slog.New(slog.NewTextHandler(log, nil))); err != nil || log.Len() > 0 {
		t.Errorf("%v, %s", err, log)
	}
}
