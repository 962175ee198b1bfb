package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

func wantOffsets(t *testing.T, what string, got geo.Ranges, want string) {
	t.Helper()
	if got.List() != want {
		t.Errorf("%s: offsets %q, want %q", what, got.List(), want)
	}
}

// restartCorrupted changes the last byte of each segment of the entries, which destroys their last chunks.
func restartCorrupted(t *testing.T, s *Store) {
	must.NoError(t, s.Stop())
	for _, path := range must.Get(filepath.Glob(filepath.Join(Dir(s.cfg.Data), "local", "parts", "*", "*.log")))(t) {
		content := must.Get(os.ReadFile(path))(t)
		content[len(content)-1]++
		must.NoError(t, os.WriteFile(path, content, 0o600))
	}
	must.NoError(t, s.Start(t.Context()))
}

func TestScrubFindsDamageThatRestoreRemoves(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	entries := sized(time.Now().Add(-time.Hour), 200<<10, 200<<10, 200<<10, 1, 1)
	must.NoError(t, must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t).Append(t.Context(), entries))
	restartCorrupted(t, s)
	files := must.Get(s.Copy(testLog))(t)
	must.NoError(t, files.Scrub(t.Context(), unlimited{}))
	lost := must.Get(s.Lost(t.Context(), testLog))(t)
	if !lost.Contains(5) || lost.Contains(1) {
		t.Fatalf("offsets %s are lost", lost)
	}
	found, damaged, err := files.Search("a", func(geo.Offset) error { return nil })
	must.NoError(t, err)
	wantOffsets(t, "found", found, lost.Without(files.Range()).List())
	wantOffsets(t, "may match", damaged, lost.List())

	must.NoError(t, s.Restore(t.Context(), testLog, entries[:4]))
	wantOffsets(t, "after the repair", files.Damaged(), "5")
	must.NoError(t, s.Discard(t.Context(), testLog, files.Damaged()))
	wantOffsets(t, "after the discard", files.Damaged(), "")
	wantOffsets(t, "missing", must.Get(files.Missing())(t), "5")
}

func TestOnlyReplaceChangesAReadableEntry(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	start := time.Now().Add(-time.Hour)
	must.NoError(t, must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t).Append(t.Context(), sized(start, 1, 1)))
	size := func() int { return len(must.Get(s.Entry(t.Context(), testLog, 1))(t).Body) }
	if must.NoError(t, s.Restore(t.Context(), testLog, sized(start, 2))); size() != 1 {
		t.Error("Restore has replaced the entry")
	}
	if must.NoError(t, s.Replace(t.Context(), testLog, sized(start, 2))); size() != 2 {
		t.Error("Replace has kept the entry")
	}
}

func TestDamageAtTheFrontIsNotTrimmed(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	must.NoError(t, s.do(t.Context(), engine.Request{Part: testLog, Skip: 2, Lose: 4}))
	must.NoError(t, s.do(t.Context(), engine.Request{Part: testLog, IfNext: 5, Append: []entry.Entry{{Offset: 5, Subject: []byte("a")}}}))
	files := must.Get(s.Copy(testLog))(t)
	wantOffsets(t, "missing", must.Get(files.Missing())(t), "3…4")
	must.NoError(t, s.Discard(t.Context(), testLog, geo.Ranges{{First: 3, Last: 3}}))
	if first := files.Range().First; first != 4 {
		t.Errorf("the log begins at %d", first)
	}
}

func TestJournalRemembersItsLossUntilRecovered(t *testing.T) {
	t.Parallel()
	s := startAlone(t)
	j := must.Get(s.OpenJournal(t.Context(), "NOTES", 100))(t)
	must.Get(j.Put(t.Context(), "key", []byte("record")))(t)
	restartCorrupted(t, s)
	if _, _, err := j.RecordOf(t.Context(), "key"); !errors.Is(err, ErrJournal) {
		t.Fatalf("a damaged record reads with the error %v", err)
	}
	for range 2 {
		wantOffsets(t, "lost", must.Get(s.Recover(t.Context(), j.id))(t).Records, "1")
		must.NoError(t, s.Stop())
		must.NoError(t, s.Start(t.Context()))
	}
	if seq := must.Get(j.Put(t.Context(), "key", []byte("again")))(t); seq != 2 {
		t.Errorf("the next record has the sequence %d", seq)
	}
	must.NoError(t, s.Recovered(t.Context(), j.id))
	wantOffsets(t, "lost", must.Get(s.Recover(t.Context(), j.id))(t).Records, "")
}
