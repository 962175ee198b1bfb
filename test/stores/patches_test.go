//go:build slow && stores

package stores

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net/url"
	"path/filepath"
	"slices"
	"testing"

	"geomq/broker/upgrade/patches"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/operations/export"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
	"geomq/mirror"
)

// editedBackup is a backup.Source with the contents of a backup, which a test may change.
type editedBackup struct {
	region   saved.Region
	messages map[string][]entry.Entry // by saved.Stream.String
}

func loadBackup(t *testing.T, dir string) *editedBackup {
	ctx := t.Context()
	from := must.Get(store.Open(ctx, dir))(t)
	defer from.Close()
	index := must.Get(backup.List(ctx, from))(t)[0]
	b := &editedBackup{region: index.Region, messages: map[string][]entry.Entry{}}
	for _, s := range index.Streams {
		b.region.Streams = append(b.region.Streams, s.Stream)
		for m, err := range backup.Messages(ctx, from, &s) {
			must.NoError(t, err)
			b.messages[s.String()] = append(b.messages[s.String()], m.Clone())
		}
	}
	return b
}

func (b *editedBackup) Region(context.Context) (saved.Region, error) { return b.region, nil }

func (b *editedBackup) Stream(_ context.Context, s saved.Stream) (saved.Stream, error) { return s, nil }

func (b *editedBackup) Messages(_ context.Context, s saved.Stream, r geo.Range) (io.ReadCloser, error) {
	var frames bytes.Buffer
	w := export.NewFrameWriter(&frames)
	for _, m := range b.messages[s.String()] {
		if !r.Contains(m.Offset) {
			continue
		}
		if err := w.Add(&m); err != nil {
			return nil, err
		}
	}
	return io.NopCloser(&frames), w.Close()
}

// addPatch fills the empty journal of patches with one for an entry in the first block of a log, as 0.5.0 did.
func (b *editedBackup) addPatch(log string, correct *entry.Entry) {
	var packer mirror.Packer
	packer.Add(correct)
	var part []byte
	for _, field := range [][]byte{[]byte(`{"version":1,"block":0}`), mirror.Encode(nil, packer.Pack(mirror.Zstd))} {
		part = binary.AppendUvarint(part, uint64(len(field)))
		part = append(part, field...)
	}
	subject := func(key string) []byte { return []byte("geomq.j." + url.QueryEscape(log+key)) }
	b.messages[patches.Stream] = []entry.Entry{
		{Offset: 1, Time: correct.Time, Subject: subject("/0/a/0"), Body: part},
		{Offset: 2, Time: correct.Time, Subject: subject("/0"), Body: []byte(`{"id":"a","parts":1}`)},
	}
	at := slices.IndexFunc(b.region.Streams, func(s saved.Stream) bool { return s.Name == patches.Stream })
	journal := &b.region.Streams[at]
	journal.First = 1
	journal.Last = 2
	journal.Messages = 2
}

// The log's file had a wrong entry, which 0.5.0 had corrected with a patch. No other region runs that could repair it.
func TestSlowRestoreConvertsPatches(t *testing.T) {
	t.Parallel()
	const (
		name = "e6413840-single-stopped"
		log  = "EVENTS@us-east"
	)
	ctx := t.Context()
	fixture := filepath.Join("testdata", name)
	files := t.TempDir()
	must.NoError(t, unpack(fixture, files))
	source := loadBackup(t, filepath.Join(files, backupsDir, east))
	wrong := &source.messages[log][0]
	source.addPatch(log, wrong)
	wrong.Body[0] ^= 1
	patched := t.TempDir()
	to := must.Get(store.Open(ctx, patched))(t)
	must.Get(backup.Make(ctx, backup.Config{Source: source, Store: to}))(t)
	must.NoError(t, to.Close())

	data := t.TempDir()
	d := newDeployment(t, testkit.Binary(t), fixture, files, data, checkOpenWait)
	d.run("restore", patched, data)
	n := d.nodesOf(east)[0]
	useRestoredConfig(t, n, filepath.Join(data, east, "geomq.yaml"))
	d.launch(n, d.binary)
	d.awaitOutput(n, "node is up")
	streams := loadContents(t, name).Streams
	want := streams[slices.IndexFunc(streams, func(s stream) bool { return s.Name == log })]
	d.await(log, func(ctx context.Context) error { return want.check(ctx, d.client(east, "")) })
}
