package node_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/replication/controllog"
)

// memControlLog is an in-memory controllog.Log for synctest bubbles. Only down is safe for concurrent use.
type memControlLog struct {
	entries []entry.Entry // remaining entries, in order
	last    geo.Offset
	writes  int
	down    atomic.Bool
}

var errBrokerDown = errors.New("the broker is down")

func (m *memControlLog) Extent(context.Context) (geo.Extent, error) {
	if m.down.Load() {
		return geo.Extent{}, errBrokerDown
	}
	return geo.Extent{First: 1, Last: m.last}, nil
}

func (m *memControlLog) Entries(_ context.Context, r geo.Range) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		for _, e := range slices.Clone(m.entries) {
			if r.Contains(e.Offset) && !yield(&e, nil) {
				return
			}
		}
	}
}

func (m *memControlLog) Write(_ context.Context, entries []entry.Entry) error {
	if m.down.Load() || entries[0].Offset != m.last+1 {
		return errBrokerDown
	}
	m.entries, m.last, m.writes = append(m.entries, entries...), entries[len(entries)-1].Offset, m.writes+1
	return nil
}

func (m *memControlLog) DeleteEntries(_ context.Context, offsets []geo.Offset) error {
	m.entries = slices.DeleteFunc(m.entries, func(e entry.Entry) bool { return slices.Contains(offsets, e.Offset) })
	return nil
}

// texts returns the text of each stored record.
func (m *memControlLog) texts(t *testing.T) (texts []string) {
	t.Helper()
	for _, e := range m.entries {
		r, err := control.Decode(e.Body)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, r.Text)
	}
	return texts
}

func dated(key, text string) control.Record {
	return control.Record{Kind: control.DiskState, Key: key, Region: "us-east", At: time.Now(), Text: text}
}

// startWriter runs a Writer on m until the test ends.
func startWriter(t *testing.T, m *memControlLog) *controllog.Writer {
	w := controllog.NewWriter(slog.New(slog.DiscardHandler))
	go w.Run(t.Context(), m, func(context.Context) bool { return true })
	synctest.Wait()
	return w
}

func wantTexts(t *testing.T, m *memControlLog, want ...string) {
	t.Helper()
	if got := m.texts(t); !slices.Equal(got, want) {
		t.Errorf("the log holds %q, want %q", got, want)
	}
}

// Each of two writers supersedes the records of the other.
func TestControlWritersSupersedeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memControlLog{}
		one, other := startWriter(t, m), startWriter(t, m)
		<-one.Put(dated("a", "first"))
		<-other.Put(dated("b", "second"))
		<-other.Put(dated("a", "third"))
		wantTexts(t, m, "second", "third")
		<-one.PutReliable(control.Record{}, nil)
		if last, known := one.Last("a"); !known || last.Text != "third" || one.End() != 3 {
			t.Errorf("it reports %q at %d, %v", last.Text, one.End(), known)
		}
	})
}

// A required record is written when the broker returns, unless its condition no longer holds.
func TestControlWriterWaitsForBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memControlLog{}
		w := startWriter(t, m)
		<-w.Put(dated("a", "first"))
		m.down.Store(true)
		written := w.PutReliable(dated("a", "second"), nil)
		refused := w.PutReliable(dated("a", "third"), func(last control.Record, at geo.Offset) bool {
			return last.Text != "second" || at != 2
		})
		time.Sleep(time.Minute)
		select {
		case <-written:
			t.Fatal("reported as written while the broker is down")
		default:
		}
		m.down.Store(false)
		<-written
		<-refused
		wantTexts(t, m, "second")
	})
}

// A current record is rewritten before retention removes it.
func TestControlWriterRefreshesRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memControlLog{}
		w := startWriter(t, m)
		<-w.Put(dated("a", "true"))
		time.Sleep(controllog.Retention * 3 / 4)
		synctest.Wait()
		wantTexts(t, m, "true")
		if first := m.entries[0].Offset; first != 2 {
			t.Errorf("got offset %d, want 2", first)
		}
	})
}

func TestControlWriterRereadsRebuiltLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memControlLog{}
		w := startWriter(t, m)
		<-w.Put(dated("a", "before"))
		<-w.Put(dated("b", "before"))
		*m = memControlLog{}
		<-w.Put(dated("b", "behind"))
		wantTexts(t, m, "behind")
		if last, _ := w.Last("a"); last.Key != "" {
			t.Errorf("record %q of the old log is still known", last.Text)
		}
	})
}

// Records are batched, as when hundreds of logs open. Only a record that depends on earlier ones waits for them.
func TestControlWriterBatchesRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memControlLog{}
		m.down.Store(true)
		w := startWriter(t, m)
		var written []<-chan struct{}
		for i := range 100 {
			written = append(written, w.Put(dated(fmt.Sprint(i%50), fmt.Sprint(i))))
		}
		m.down.Store(false)
		for _, each := range written {
			<-each
		}
		if len(m.entries) != 50 || m.entries[0].Offset != 51 || m.last != 100 || m.writes > 2 {
			t.Errorf("%d of %d records are left after %d writes", len(m.entries), m.last, m.writes)
		}
		m.down.Store(true)
		w.Put(dated("x", "stuck")) // the writer then picks up the following records together
		synctest.Wait()
		m.writes = 0
		permit := func(text string, offset geo.Offset) func(control.Record, geo.Offset) bool {
			return func(last control.Record, at geo.Offset) bool { return last.Text == text && at == offset }
		}
		w.PutReliable(dated("0", "next"), permit("50", 51))
		w.PutReliable(dated("1", "next"), permit("51", 52))
		w.PutReliable(dated("2", "refused"), permit("2", 3))
		last := w.PutReliable(dated("1", "last"), permit("next", 103))
		m.down.Store(false)
		<-last
		if m.last != 104 || m.writes != 3 {
			t.Errorf("the log ends at %d after %d writes", m.last, m.writes)
		}
	})
}
