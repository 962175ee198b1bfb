package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"geomq/admin"
	"geomq/backup"
	"geomq/backup/store"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/export"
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
		if err := w.Add(&entry.Entry{Offset: offset, Subject: []byte("stock"), Body: generatedBody(offset)}); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil || g.cutAfter == 0 || g.cutAfter >= response.Len() {
		return io.NopCloser(&response), err
	}
	response.Truncate(g.cutAfter)
	return io.NopCloser(io.MultiReader(&response, iotest.ErrReader(&admin.UnreachableError{URL: "node", Err: g.cause}))), nil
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
		x := must(backup.Make(t.Context(), backup.Config{Source: generated{cutAfter: 400 << 10, cause: cause}, Store: in}))(t)
		expectGenerated(t, in, x)
	}
	_, err := backup.Make(t.Context(), backup.Config{Source: generated{cutAfter: 1000, cause: syscall.ECONNRESET}, Store: openStore(t, t.TempDir())})
	if !errors.Is(err, admin.ErrNoAnswer) {
		t.Errorf("with responses that deliver no message: %v", err)
	}
}

// tiered adds an archival storage class to a store.
type tiered struct {
	store.Store
	archived map[string]bool
}

func (s tiered) archive(t *testing.T, prefix string) {
	for object, err := range s.Store.List(t.Context(), prefix) {
		s.archived[must(object, err)(t).Name] = true
	}
}

func (s tiered) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if s.archived[name] {
		return nil, store.ErrArchived
	}
	return s.Store.Get(ctx, name)
}

func (s tiered) List(ctx context.Context, prefix string) iter.Seq2[store.Object, error] {
	return func(yield func(store.Object, error) bool) {
		for object, err := range s.Store.List(ctx, prefix) {
			if object.Archived = s.archived[object.Name]; !yield(object, err) {
				return
			}
		}
	}
}

func TestBackupDoesNotReuseArchivedObjects(t *testing.T) {
	in := tiered{openStore(t, t.TempDir()), map[string]bool{}}
	now := time.Now()
	cfg := backup.Config{Source: generated{}, Store: in, Now: func() time.Time { now = now.Add(time.Minute); return now }}
	must(backup.Make(t.Context(), cfg))(t)
	for _, prefix := range []string{"data/", ""} { // the second also covers the indexes
		in.archive(t, prefix)
		expectGenerated(t, in, must(backup.Make(t.Context(), cfg))(t))
	}

	cfg.Tell = func(backup.Progress) { in.archive(t, "data/") }
	if _, err := backup.Make(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "archived during the backup") {
		t.Errorf("with a reused object that is archived meanwhile: %v", err)
	}
}

func TestBackupIncludesMessagesThatWereRepairedSinceTheLast(t *testing.T) {
	t.Parallel()
	in := openStore(t, t.TempDir())
	must(backup.Make(t.Context(), backup.Config{Source: generated{hole: geo.Ranges{{First: 4, Last: 5}}}, Store: in}))(t)
	expectGenerated(t, in, must(backup.Make(t.Context(), backup.Config{Source: generated{}, Store: in}))(t))
}
