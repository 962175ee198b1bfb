package groups

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"geomq/geo"
	"geomq/geo/group"
)

func mustSave(t *testing.T, pos *Positions, file string) {
	t.Helper()
	if err := pos.Save(file); err != nil {
		t.Fatal(err)
	}
}

// loadedFloor returns the committed offset of BILLING in the files.
func loadedFloor(file string) (geo.Offset, error) {
	pos := NewPositions("us-east")
	err := pos.Load(file)
	return pos.Share(billing, group.Start{Life: 1}, "us-east").Done.Floor(), err
}

// bytesPerSave returns the average size of the saves of one busy group beside idle ones.
func bytesPerSave(t *testing.T, idle int) int64 {
	const saves = 3000 // enough to replace the snapshot of 1,000 groups
	file := filepath.Join(t.TempDir(), File)
	pos := NewPositions("us-east")
	pos.Define(definition("BILLING", 1))
	for i := range idle {
		name := fmt.Sprint("IDLE", i)
		pos.Define(definition(name, 1))
		pos.Report(PositionKey{Group: name, Part: billing.Part}, upTo(1, 0, "us-east"), false, Backlog{})
	}
	mustSave(t, pos, file)
	snapshot, _ := os.Stat(file)
	var written, journaled int64
	for i := range geo.Offset(saves) {
		pos.Report(billing, upTo(i+1, 0, "us-east"), true, Backlog{})
		mustSave(t, pos, file)
		if now, _ := os.Stat(file); !os.SameFile(now, snapshot) {
			snapshot, journaled = now, 0
			written += now.Size()
		}
		if journal, err := os.Stat(journalOf(file)); err == nil {
			written += journal.Size() - journaled
			journaled = journal.Size()
		}
		if journaled > max(snapshot.Size(), minJournalBytes)+1000 {
			t.Fatalf("the journal has grown to %d bytes", journaled)
		}
	}
	if floor, err := loadedFloor(file); err != nil || floor != saves {
		t.Errorf("loaded the offset %d, want %d: %v", floor, saves, err)
	}
	return written / saves
}

func TestIdleGroupsAreNotRewritten(t *testing.T) {
	alone, crowded := bytesPerSave(t, 0), bytesPerSave(t, 1000)
	if crowded > 2*alone {
		t.Errorf("a save writes %d bytes with 1,000 idle groups, and %d without", crowded, alone)
	}
}

// savedThrice returns a snapshot with the offset 10, whose journal has 20 and 30.
func savedThrice(t *testing.T) (file string) {
	file = filepath.Join(t.TempDir(), File)
	pos := NewPositions("us-east")
	pos.Define(definition("BILLING", 1))
	for _, floor := range []geo.Offset{10, 20, 30} {
		pos.Report(billing, upTo(floor, 0, "us-east"), true, Backlog{})
		mustSave(t, pos, file)
	}
	return file
}

func TestDamagedPositionsAreNotLoaded(t *testing.T) {
	for _, c := range []struct {
		name, file string
		damage     func([]byte) []byte
		want       geo.Offset
	}{
		{"a changed offset in the snapshot", File, func(b []byte) []byte { return bytes.Replace(b, []byte("[10]"), []byte("[90]"), 1) }, 0},
		{"a changed offset in the journal", journalOf(File), func(b []byte) []byte { return bytes.Replace(b, []byte("[20]"), []byte("[60]"), 1) }, 30},
		{"a torn journal", journalOf(File), func(b []byte) []byte { return b[:len(b)-5] }, 20},
	} {
		file := savedThrice(t)
		damaged := filepath.Join(filepath.Dir(file), c.file)
		text, _ := os.ReadFile(damaged)
		if err := os.WriteFile(damaged, c.damage(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if floor, err := loadedFloor(file); err == nil || floor != c.want {
			t.Errorf("%s: got the offset %d and %v, want %d and an error", c.name, floor, err, c.want)
		}
	}
}

// An older version reads the snapshot, and replaces it without touching the journal.
func TestSnapshotIsCompatibleWithOlderVersions(t *testing.T) {
	file := savedThrice(t)
	var old struct {
		Definitions []*group.Definition `json:"definitions"`
		Shares      []Share             `json:"shares"`
	}
	text, _ := os.ReadFile(file)
	if err := json.Unmarshal(text, &old); err != nil || len(old.Definitions) != 1 || len(old.Shares) != 1 {
		t.Fatalf("an older version reads %+v: %v", old, err)
	}
	text, _ = json.Marshal(old)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if floor, err := loadedFloor(file); err != nil || floor != 10 {
		t.Errorf("got the offset %d and %v, want 10 without the outdated journal", floor, err)
	}
}
