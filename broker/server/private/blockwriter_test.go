package private

import (
	"reflect"
	"testing"

	"geomq/internal/testkit/natstest"
)

// The store has already counted the batch's earlier entries when the write fails.
func TestFailedBatchWriteIsRolledBack(t *testing.T) {
	dir := t.TempDir()
	s, _ := startServer(t, dir)
	w := writerOf(t, s)
	if err := w.Write(unchanged{}, makeEntries(1, 300)); err != nil {
		t.Fatal(err)
	}
	field(field(reflect.ValueOf(w.store).Elem(), "lmb").Elem(), "mockWriteErr").SetBool(true)
	if taken, err := w.blocks.append(w, unchanged{}, makeEntries(301, 400), 400); err == nil {
		t.Fatalf("the write failed, but %d entries were accepted", taken)
	}
	if last := w.End(); last != 300 {
		t.Errorf("it ends at %d", last)
	}
	natstest.Stop(s)
	s, _ = startServer(t, dir)
	w = writerOf(t, s)
	if err := w.Write(unchanged{}, makeEntries(301, 400)); err != nil {
		t.Fatal(err)
	}
	if n := w.store.SubjectsTotals(">")["events.a"]; n != 400 || w.End() != 400 {
		t.Errorf("the stream has %d of 400 messages and ends at %d", n, w.End())
	}
}
