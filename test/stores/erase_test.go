//go:build slow && stores

package stores

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/archive"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

// eraseFrom erases a selection at an address, and requires that its backup stays intact.
func eraseFrom(t *testing.T, address string, selection backup.Selection) {
	t.Helper()
	ctx := t.Context()
	in := must.Get(store.Open(ctx, address))(t)
	defer in.Close()
	report := must.Get(backup.NewEraser(backup.EraseConfig{Store: in, Selection: selection}).Erase(ctx))(t)
	if len(report.Backups) == 0 || len(report.Left) > 0 {
		t.Fatalf("the erasure has reported %+v", report)
	}
	if checked := must.Get(backup.Check(ctx, in, must.Get(backup.Newest(ctx, in, ""))(t), nil))(t); len(checked.Damage) > 0 {
		t.Errorf("the backup is damaged: %v", checked.Damage)
	}
}

func subjectsIn(t *testing.T, address string, selection archive.Selection) (subjects []string) {
	t.Helper()
	source := must.Get(archive.OpenBackup(t.Context(), address, "", ""))(t)
	defer source.Close()
	for e, err := range source.Entries(t.Context(), selection) {
		must.NoError(t, err)
		subjects = append(subjects, string(e.Subject))
	}
	return subjects
}

func TestSlowStoredBackupsCanBeErased(t *testing.T) {
	t.Parallel()
	for _, f := range must.Get(os.ReadDir("testdata"))(t) {
		if !loadContents(t, f.Name()).Backup {
			continue
		}
		t.Run(f.Name(), func(t *testing.T) {
			files := t.TempDir()
			must.NoError(t, unpack(filepath.Join("testdata", f.Name()), files))
			address := filepath.Join(files, backupsDir, east)
			events := archive.Selection{Log: "EVENTS"}
			before := subjectsIn(t, address, events)
			erased := before[0]
			eraseFrom(t, address, backup.Selection{Part: geo.CommitLog{Log: "EVENTS", Queue: geo.SoleQueue}, Subject: geo.Topic(erased)})
			want := slices.DeleteFunc(before, func(subject string) bool { return subject == erased })
			if got := subjectsIn(t, address, events); !slices.Equal(got, want) {
				t.Errorf("the backup has %v, want %v", got, want)
			}
			for stream, messages := range loadBackup(t, address).messages {
				if slices.ContainsFunc(messages, func(m entry.Entry) bool { return string(m.Subject) == erased }) {
					t.Errorf("%s still has %s", stream, erased)
				}
			}
		})
	}
}

// The corruption has changed the stored entry's subject, so only the patch shows that it is selected.
func TestSlowErasureIncludesPatches(t *testing.T) {
	t.Parallel()
	const log = "EVENTS@us-east"
	ctx := t.Context()
	files := t.TempDir()
	must.NoError(t, unpack(filepath.Join("testdata", "e6413840-single-stopped"), files))
	source := loadBackup(t, filepath.Join(files, backupsDir, east))
	wrong := &source.messages[log][0]
	correct := wrong.Clone()
	source.addPatch(log, &correct)
	wrong.Subject[0] ^= 1
	address := t.TempDir()
	to := must.Get(store.Open(ctx, address))(t)
	index := must.Get(backup.Make(ctx, backup.Config{Source: source, Store: to}))(t)
	id := must.Get(geo.ParseCommitLog(log))(t)
	if got := subjectsIn(t, address, archive.Selection{Part: id}); got[0] != string(correct.Subject) {
		t.Errorf("the first entry is read as %s, without its patch", got[0])
	}

	eraseFrom(t, address, backup.Selection{Part: id, Subject: geo.Topic(correct.Subject)})
	if slices.ContainsFunc(loadBackup(t, address).messages[log], func(m entry.Entry) bool { return bytes.Equal(m.Subject, wrong.Subject) }) {
		t.Error("the corrupt entry is left")
	}
	index = must.Get(backup.Open(ctx, to, index.ID))(t)
	journal := &index.Streams[slices.IndexFunc(index.Streams, func(s backup.Stream) bool { return s.Name == patches.Stream })]
	if left := must.Get(patches.Read(backup.Messages(ctx, to, journal)))(t); len(left) != 1 || left[0].Invalid != nil || len(left[0].Entries) > 0 {
		t.Errorf("the patches are %+v, want a valid one without entries", left)
	}
}
