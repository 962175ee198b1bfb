package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/operations/export"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

// generated is a source with one stream of ten messages, each of which fills a frame. If cutAfter is set, a
// response fails with cause after that many bytes. It lacks the messages of hole.
type generated struct {
	cutAfter int
	cause    error
	hole     geo.Ranges
}

func generatedBody(offset geo.Offset) []byte {
	body := make([]byte, 120<<10)
	rand.NewChaCha8([32]byte{byte(offset)}).Read(body)
	return body
}

func (g generated) Region(ctx context.Context) (saved.Region, error) {
	s, err := g.Stream(ctx, saved.Stream{})
	return saved.Region{Region: "us-east", Streams: []saved.Stream{s}}, err
}

func (g generated) Stream(context.Context, saved.Stream) (saved.Stream, error) {
	n := 10 - g.hole.Len()
	return saved.Stream{Name: "STOCK", First: 1, Last: 10, Gaps: g.hole, Messages: n, Bytes: n * 120 << 10}, nil
}

func (g generated) Messages(_ context.Context, _ saved.Stream, r geo.Range) (io.ReadCloser, error) {
	var response bytes.Buffer
	w := export.NewFrameWriter(&response)
	for offset := r.First; offset <= r.Last; offset++ {
		if g.hole.Contains(offset) {
			continue
		}
		if err := w.Add(&entry.Entry{Offset: offset, Subject: []byte("geomq.j.key"), Body: generatedBody(offset)}); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil || g.cutAfter == 0 || g.cutAfter >= response.Len() {
		return io.NopCloser(&response), err
	}
	response.Truncate(g.cutAfter)
	return io.NopCloser(io.MultiReader(&response, iotest.ErrReader(&apiclient.UnreachableError{URL: "node", Err: g.cause}))), nil
}

func expectGenerated(t *testing.T, from store.Store, x *backup.Index) {
	t.Helper()
	next := geo.Offset(1)
	for m, err := range backup.Messages(t.Context(), from, &x.Streams[0]) {
		if err != nil {
			t.Fatal(err)
		}
		if m.Offset != next || !bytes.Equal(m.Body, generatedBody(next)) {
			t.Fatalf("got message %d, want %d with its original body", m.Offset, next)
		}
		next++
	}
	if next != 11 {
		t.Fatalf("the backup has %d of 10 messages", next-1)
	}
}

func TestBackupResumesInterruptedResponses(t *testing.T) {
	for _, cause := range []error{io.ErrUnexpectedEOF, syscall.ECONNRESET} {
		in := openStore(t, t.TempDir())
		x := must.Get(backup.Make(t.Context(), backup.Config{Source: generated{cutAfter: 400 << 10, cause: cause}, Store: in}))(t)
		expectGenerated(t, in, x)
	}
	_, err := backup.Make(t.Context(), backup.Config{Source: generated{cutAfter: 1000, cause: syscall.ECONNRESET}, Store: openStore(t, t.TempDir())})
	if !errors.Is(err, api.ErrNoAnswer) {
		t.Errorf("with responses that deliver no message: %v", err)
	}
}

// tiered adds an archival storage class to a store.
type tiered struct {
	store.Store
	archived map[string]bool
}

func (ts tiered) archive(t *testing.T, prefix string) {
	for object, err := range ts.Store.List(t.Context(), prefix) {
		ts.archived[must.Get(object, err)(t).Name] = true
	}
}

func (ts tiered) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if ts.archived[name] {
		return nil, store.ErrArchived
	}
	return ts.Store.Get(ctx, name)
}

func (ts tiered) List(ctx context.Context, prefix string) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for object, err := range ts.Store.List(ctx, prefix) {
			if object.Archived = ts.archived[object.Name]; !yield(object, err) {
				return
			}
		}
	}
}

func TestBackupDoesNotReuseArchivedObjects(t *testing.T) {
	in := tiered{openStore(t, t.TempDir()), map[string]bool{}}
	now := time.Now()
	cfg := backup.Config{Source: generated{}, Store: in, Now: func() time.Time { now = now.Add(time.Minute); return now }}
	must.Get(backup.Make(t.Context(), cfg))(t)
	for _, prefix := range []string{"data/", ""} { // the second also covers the indexes
		in.archive(t, prefix)
		expectGenerated(t, in, must.Get(backup.Make(t.Context(), cfg))(t))
	}

	cfg.Tell = func(backup.Progress) { in.archive(t, "data/") }
	if _, err := backup.Make(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "archived during the backup") {
		t.Errorf("with a reused object that is archived meanwhile: %v", err)
	}
}

func TestBackupIncludesMessagesThatWereRepairedSinceTheLast(t *testing.T) {
	t.Parallel()
	in := openStore(t, t.TempDir())
	must.Get(backup.Make(t.Context(), backup.Config{Source: generated{hole: geo.Ranges{{First: 4, Last: 5}}}, Store: in}))(t)
	expectGenerated(t, in, must.Get(backup.Make(t.Context(), backup.Config{Source: generated{}, Store: in}))(t))
}

// interleaved calls meanwhile after the store's listing number at, as if another process ran then.
type interleaved struct {
	store.Store
	at        int
	meanwhile func()
	listings  int
}

func (i *interleaved) List(ctx context.Context, prefix string) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		i.Store.List(ctx, prefix)(yield)
		i.listings++
		if i.listings == i.at {
			i.meanwhile()
		}
	}
}

// renamed is a generated source with another region or stream.
type renamed struct {
	generated
	region geo.Region
	stream string
	role   saved.Role
}

func (r renamed) Region(ctx context.Context) (saved.Region, error) {
	s, err := r.Stream(ctx, saved.Stream{})
	return saved.Region{Region: r.region, Streams: []saved.Stream{s}}, err
}

func (r renamed) Stream(ctx context.Context, brief saved.Stream) (saved.Stream, error) {
	s, err := r.generated.Stream(ctx, brief)
	s.Name, s.Role = r.stream, r.role
	return s, err
}

// Another region makes a whole backup at each point at which pruning has just listed objects.
func TestPruneKeepsConcurrentBackup(t *testing.T) {
	t.Parallel()
	for at := 1; ; at++ {
		in := openStore(t, t.TempDir())
		must.Get(backup.Make(t.Context(), backup.Config{Source: generated{}, Store: in}))(t)
		var other *backup.Index
		slow := &interleaved{Store: in, at: at, meanwhile: func() {
			other = must.Get(backup.Make(t.Context(), backup.Config{Source: renamed{region: "eu-west", stream: "CARTS"}, Store: in}))(t)
		}}
		if err := backup.Prune(t.Context(), slow, "us-east", "", 1, time.Now()); err != nil {
			t.Fatal(err)
		}
		if other == nil {
			return
		}
		if report := must.Get(backup.Check(t.Context(), in, other, nil))(t); len(report.Damage) > 0 {
			t.Errorf("a backup made after listing %d: %v", at, report.Damage)
		}
	}
}

// corrupt flips a bit in an object of a directory.
func corrupt(t *testing.T, dir, object string) {
	t.Helper()
	file := filepath.Join(dir, object)
	data := must.Get(os.ReadFile(file))(t)
	data[len(data)/2] ^= 1
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// oversized claims so many bytes that its stream is saved in several objects.
type oversized struct{ renamed }

func (o oversized) Stream(ctx context.Context, brief saved.Stream) (saved.Stream, error) {
	s, err := o.renamed.Stream(ctx, brief)
	s.Bytes = 320 << 20
	return s, err
}

// One check finds all corrupt objects, so that the next backup is intact.
func TestBackupAfterCheckReplacesAllCorruptObjects(t *testing.T) {
	t.Parallel()
	for _, source := range []renamed{{stream: "STOCK"}, {stream: "GEOMQ-DELETIONS", role: saved.Journal}} {
		dir := t.TempDir()
		cfg := backup.Config{Source: oversized{source}, Store: openStore(t, dir)}
		first := must.Get(backup.Make(t.Context(), cfg))(t)
		segments := first.Streams[0].Segments
		corrupt(t, dir, segments[0].Object)
		corrupt(t, dir, segments[1].Object)
		report, err := backup.Check(t.Context(), cfg.Store, first, nil)
		if err != nil || len(report.Damage) != 2 {
			t.Errorf("%s with two corrupt objects: %v, damage %q", source.stream, err, report.Damage)
		}
		report, err = backup.Check(t.Context(), cfg.Store, must.Get(backup.Make(t.Context(), cfg))(t), nil)
		if err != nil || len(report.Damage) > 0 {
			t.Errorf("the next backup of %s: %v, damage %q", source.stream, err, report.Damage)
		}
	}
}

// corrupting flips a bit in each segment that is written to a directory.
type corrupting struct {
	store.Store
	t   *testing.T
	dir string
}

func (c corrupting) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	err := c.Store.Put(ctx, name, r, size)
	if err == nil && strings.HasPrefix(name, "data/") {
		corrupt(c.t, c.dir, name)
	}
	return err
}

func TestCorruptBackupDoesNotReplaceIntactOne(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := openStore(t, dir)
	intact := must.Get(backup.Make(t.Context(), backup.Config{Source: generated{}, Store: in, Keep: 1}))(t)
	_, err := backup.Make(t.Context(), backup.Config{Source: renamed{region: "us-east", stream: "CARTS"}, Store: corrupting{in, t, dir}, Keep: 1})
	if !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("a backup whose object is corrupt: %v", err)
	}
	expectGenerated(t, in, must.Get(backup.Open(t.Context(), in, intact.ID))(t))
}
