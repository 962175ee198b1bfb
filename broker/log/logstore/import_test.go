package logstore

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

// yielding yields messages, and then an error unless that is nil.
func yielding(messages []entry.Entry, err error) Messages {
	return func(yield func(*entry.Entry, error) bool) {
		for i := range messages {
			if !yield(&messages[i], nil) {
				return
			}
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

func originImage(offsets geo.Range) Image {
	return Image{Config: logdef.OfOrigin(logdef.LogConfig{ID: testLog}, nil), Created: time.Unix(7, 0), Offsets: offsets, Version: "1"}
}

func TestImportResumesAndVerifiesWhatItFinds(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	image := originImage(geo.Range{First: 1, Last: 5})
	messages := sized(time.Now().Add(-time.Hour), 3<<20, 3<<20, 3<<20, 1)
	interrupted := func() *Store {
		s := startAlone(t)
		if err := s.Import(ctx, image, yielding(messages[:3], io.ErrUnexpectedEOF)); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatal(err)
		}
		if _, err := s.Info(ctx, testLog); !jsapi.HasCode(err, jsapi.CodeStreamNotFound) || must.Get(s.End(ctx, testLog))(t) != 2 {
			t.Fatalf("the incomplete part is a log, or does not have two entries: %v", err)
		}
		return s
	}

	s := interrupted()
	number := must.Get(s.read(ctx, engine.Query{Part: testLog}))(t).Number
	must.NoError(t, s.Import(ctx, image, yielding(messages, nil)))
	must.NoError(t, s.Import(ctx, image, yielding(nil, io.ErrUnexpectedEOF))) // it is complete, so it reads nothing
	have := must.Get(s.read(ctx, engine.Query{Part: testLog}))(t)
	if have.Number != number || have.Extent.Range != image.Offsets || have.Extent.Entries != 4 || !have.Created.Equal(image.Created) {
		t.Errorf("part %d has become %+v", number, have.State)
	}

	s = interrupted()
	messages[0].Body[0]++
	if err := s.Import(ctx, image, yielding(messages, nil)); !errors.Is(err, ErrImportDiffers) {
		t.Errorf("with another first entry: %v", err)
	}
	must.NoError(t, s.Import(ctx, image, yielding(messages, nil)))
}

func TestImportDoesNotReplaceALog(t *testing.T) {
	t.Parallel()
	if err := startWithReplica(t).Import(t.Context(), originImage(geo.Range{First: 1}), yielding(nil, nil)); err == nil {
		t.Error("the import has succeeded")
	}
}

func TestExportReturnsTheImportedMessagesAndTheirDamage(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := startAlone(t)
	image := originImage(geo.Range{First: 3, Last: 9})
	image.Config = logdef.WithMetadata(image.Config, logdef.EscapedKey, "7-7")
	image.Damaged = geo.Ranges{{First: 3, Last: 4}, {First: 8, Last: 8}}
	all := sized(time.Now().Add(-time.Hour), 1, 2, 3, 4, 5, 6, 7)
	escaped := &all[6]
	escaped.Subject, escaped.Header, escaped.Body = escaped.Stored(nil)
	escaped.Time++
	must.NoError(t, s.Import(ctx, image, yielding([]entry.Entry{all[4], *escaped}, nil)))

	line := func(m *entry.Entry) string {
		return fmt.Sprintf("%d %d %s %q %q", m.Offset, m.Time, m.Subject, m.Header, m.Body)
	}
	var got []string
	must.NoError(t, s.Export(ctx, testLog.Stream(), image.Offsets, func(m *entry.Entry) error {
		got = append(got, line(m))
		return nil
	}))
	if want := []string{line(&all[4]), line(escaped)}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	gaps := must.Get(s.Gaps(ctx, new(must.Get(s.Describe(ctx, testLog.Stream()))(t))))(t)
	if gaps.First != 3 || !slices.Equal(gaps.Damaged, image.Damaged) || gaps.All.Len() != 5 {
		t.Errorf("the gaps are %+v", gaps)
	}

	must.NoError(t, s.Fill(ctx, &image.Config, yielding(all[2:4], nil)))
	must.Get(s.Entry(ctx, testLog, 3))(t)
}

func TestDamagedJournalIsNotExported(t *testing.T) {
	t.Parallel()
	s := startAlone(t)
	image := Image{Config: AuxiliaryConfig("GEOMQ-LEDGER"), Offsets: geo.Range{First: 1, Last: 2}, Damaged: geo.Ranges{{First: 2, Last: 2}}, Version: "1"}
	must.NoError(t, s.Import(t.Context(), image, yielding(sized(time.Now(), 1), nil)))
	if _, err := s.Gaps(t.Context(), new(must.Get(s.Describe(t.Context(), image.Config.Name))(t))); !errors.Is(err, engine.ErrDamaged) {
		t.Errorf("got %v", err)
	}
}
