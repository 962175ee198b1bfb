package shard

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/entry"
)

var (
	orders = geo.CommitLog{Log: "ORDERS", Origin: "east"}
	keys   = geo.CommitLog{Log: "KEYS", Origin: "east"}
	epoch  = time.Unix(1e9, 0)
)

func smallOptions(fsys vfs.FS) Options {
	logs := commitlog.Options{FS: fsys, Cache: commitlog.NewCache(1 << 20), ChunkBytes: 300, SegmentBytes: 1 << 10}
	return Options{Dir: "shard", Logs: logs, CheckpointBytes: 2 << 10}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openSolo(t testing.TB, o Options) *Solo {
	t.Helper()
	s, err := OpenSolo(o)
	check(t, err)
	t.Cleanup(func() { _ = s.Close() }) // the test may have crashed its disk
	return s
}

// commit adds some records, and runs the loop until they are acknowledged.
func commit(s *Solo, add func(*Writer)) error {
	w := s.Writer()
	outcome := errors.New("no outcome")
	w.Lock()
	add(w)
	w.After(func(err error) { outcome = err })
	w.Unlock()
	for w.Queued() > 0 {
		if err := s.Process(); err != nil {
			return err
		}
		if s.Behind() {
			if err := settle(s); err != nil {
				return err
			}
		}
	}
	return outcome
}

// settle runs the loop and the worker until they are idle.
func settle(s *Solo) error {
	for more := true; more || s.running != nil || s.checkpointDue; {
		var err error
		if more, err = s.Work(); err != nil {
			return err
		}
		if err := s.Process(); err != nil {
			return err
		}
	}
	return nil
}

func create(t testing.TB, s *Solo, id geo.CommitLog, cfg Config) {
	t.Helper()
	check(t, commit(s, func(w *Writer) { check(t, w.Create(id, cfg, epoch)) }))
}

// message returns an entry whose message ID and body are its name.
func message(offset geo.Offset, subject, name string) *entry.Entry {
	header := fmt.Appendf(nil, "%s%s: %s\r\n\r\n", entry.HeaderStart, entry.MessageID, name)
	return &entry.Entry{Offset: offset, Time: epoch.UnixNano(), Kept: epoch.UnixNano(), Subject: []byte(subject), Header: header, Body: []byte(name)}
}

// publish appends n entries, which are named after their offsets, in one batch each.
func publish(t testing.TB, s *Solo, id geo.CommitLog, n int) {
	t.Helper()
	for range n {
		check(t, commit(s, func(w *Writer) {
			tail := w.Tail(id)
			tail.Append(message(tail.Next(), "a", fmt.Sprint("m", tail.Next())))
		}))
	}
}

// contents returns the offsets of a part's entries, and those of its damage.
func contents(s *Shard, id geo.CommitLog) (present, damaged geo.Ranges, err error) {
	p := s.byID[id]
	if p == nil {
		return nil, nil, part.ErrNoCopy
	}
	err = scan(p.log, geo.Range{First: 1, Last: math.MaxInt64}, func(b *part.Batch) {
		for _, e := range b.Entries {
			present = present.Add(geo.Range{First: e.Offset, Last: e.Offset})
		}
		for _, hole := range b.Holes {
			if hole.Corrupt {
				damaged = damaged.Add(hole.Offsets)
			}
		}
	})
	return present, damaged, err
}

func expectContents(t *testing.T, s *Shard, id geo.CommitLog, wantPresent, wantDamaged geo.Ranges) {
	t.Helper()
	present, damaged, err := contents(s, id)
	check(t, err)
	if present.List() != wantPresent.List() || damaged.List() != wantDamaged.List() {
		t.Fatalf("%s has entries at [%s] and damage at [%s], want [%s] and [%s]", id, present.List(), damaged.List(), wantPresent.List(), wantDamaged.List())
	}
}

// spans returns the ranges between pairs of offsets.
func spans(ends ...geo.Offset) (ranges geo.Ranges) {
	for i := 0; i < len(ends); i += 2 {
		ranges = append(ranges, geo.Range{First: ends[i], Last: ends[i+1]})
	}
	return ranges
}

// inspect calls f with a part's Tail.
func inspect[T any](s *Solo, id geo.CommitLog, f func(*Tail) T) T {
	w := s.Writer()
	w.Lock()
	defer w.Unlock()
	return f(w.Tail(id))
}

func findID(s *Solo, name string, now time.Time) geo.Offset {
	return inspect(s, orders, func(t *Tail) geo.Offset {
		offset, _ := t.FindID([]byte(name), now.UnixNano())
		return offset
	})
}
