package commitlog

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"geomq/broker/log/part"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/entry"
)

// eventsFile names a file of real events. Synthetic events are used if neither the flag nor GEOMQ_EVENTS is set.
var eventsFile = flag.String("events", os.Getenv("GEOMQ_EVENTS"), "NDJSON file, gzip, of events with the fields channel and page")

// These are the fields from which an event's subject is made. There are a few dozen channels, and about as many pages as events.
const byChannel, byPage = "channel", "page"

// events returns at most count events, 5 to 50 µs apart.
func events(t testing.TB, count int, subjectField string) (entries []entry.Entry) {
	t.Helper()
	random := newRandom(1)
	now := int64(1_700_000_000e9)
	escape := strings.NewReplacer(" ", "_", ".", "_", "*", "_", ">", "_")
	for i, line := range eventLines(t, count) {
		var fields map[string]any
		must(t, json.Unmarshal(line, &fields))
		now += 5_000 + random.Int64N(45_000)
		subject := "edits." + escape.Replace(fmt.Sprint(fields[subjectField]))
		entries = append(entries, entry.Entry{Offset: geo.Offset(i + 1), Time: now, Kept: now, Subject: []byte(subject), Body: line})
	}
	return entries
}

func eventLines(t testing.TB, count int) (lines [][]byte) {
	t.Helper()
	if *eventsFile == "" {
		const format = `{"channel":"c%d","page":"p%d","isAnonymous":%t,"isRobot":false,"namespace":"Main","comment":"%x","delta":%d}`
		r := newRandom(2)
		for range count {
			lines = append(lines, fmt.Appendf(nil, format, r.IntN(50), r.IntN(1e6), r.IntN(2) == 0, r.Uint64(), r.IntN(1000)))
		}
		return lines
	}
	file, err := os.Open(*eventsFile)
	must(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	must(t, err)
	scanner := bufio.NewScanner(unzipped)
	for len(lines) < count && scanner.Scan() {
		lines = append(lines, slices.Clone(scanner.Bytes()))
	}
	must(t, scanner.Err())
	return lines
}

// benchLog is a log in real files. It repeats its events, but only at a distance of many chunks, so that they compress no better.
type benchLog struct {
	*Log
	events []entry.Entry
	next   int
}

func newBenchLog(b *testing.B, cfg Config, events []entry.Entry) *benchLog {
	l := Open(&Options{FS: vfs.OS(b.TempDir()), Cache: NewCache(64 << 20)}, testDir, cfg, State{})
	b.Cleanup(func() { must(b, l.Close()) })
	return &benchLog{Log: l, events: events}
}

// write appends count events in batches of 100, and flushes.
func (l *benchLog) write(b *testing.B, count int) {
	for count > 0 {
		batch := l.events[l.next:min(l.next+min(count, 100), len(l.events))]
		last := l.Last()
		for i := range batch {
			batch[i].Offset = last + geo.Offset(i+1)
		}
		l.Append(batch)
		if l.NeedsFlush() {
			must(b, l.Flush())
		}
		l.next = (l.next + len(batch)) % len(l.events)
		count -= len(batch)
	}
}

func eachSubjectField(b *testing.B, run func(*testing.B, *benchLog)) {
	for _, field := range []string{byChannel, byPage} {
		b.Run(field, func(b *testing.B) { run(b, newBenchLog(b, Config{}, events(b, 40_000, field))) })
	}
}

// BenchmarkAppendAndFlush includes the derived files of the segments that it closes.
func BenchmarkAppendAndFlush(b *testing.B) {
	eachSubjectField(b, func(b *testing.B, l *benchLog) {
		for b.Loop() {
			l.write(b, 100)
		}
		_, err := l.Sync()
		must(b, err)
		names, err := l.options.FS.List(testDir)
		must(b, err)
		size := 0
		for _, name := range names {
			data, err := vfs.ReadFile(l.options.FS, testDir+"/"+name)
			must(b, err)
			size += len(data)
		}
		b.ReportMetric(float64(b.Elapsed())/float64(l.Last()), "ns/event")
		b.ReportMetric(float64(size)/float64(l.Last()), "disk-B/event")
	})
}

// BenchmarkRead queries a million events, one of which has a rare subject. No chunk that it reads is in the cache, but the indexes are.
func BenchmarkRead(b *testing.B) {
	const length, rareOffset = 1_000_000, 900_000
	eachSubjectField(b, func(b *testing.B, l *benchLog) {
		l.write(b, rareOffset-1)
		l.Append([]entry.Entry{{Offset: rareOffset, Subject: []byte("edits.rare")}})
		l.write(b, length-rareOffset)
		_, err := l.Sync()
		must(b, err)
		store := l.NewReader()
		run := func(name string, query func(*testing.B)) {
			b.Run(name, func(b *testing.B) {
				query(b)
				for b.Loop() {
					l.options.Cache.Expire() // the second call evicts all chunks
					l.options.Cache.Expire()
					query(b)
				}
			})
		}
		var batch part.Batch
		next := geo.Offset(1)
		run("next 10000", func(b *testing.B) {
			next %= length
			for end := next + 10_000; next < end; next += geo.Offset(len(batch.Entries)) {
				must(b, store.ReadBatch(next, int(min(end-next, 500))*64, &batch))
			}
		})
		random := newRandom(1)
		run("one old entry", func(b *testing.B) {
			offset := 1 + random.N[geo.Offset](length)
			must(b, l.NewReader().Read(geo.Range{First: offset, Last: offset}, part.Canonical, func(*entry.Entry) bool { return true }))
		})
		run("filtered count", func(b *testing.B) {
			if n, _, err := store.Count(geo.Topics{geo.Topic(l.events[0].Subject)}, 1000); n == 0 || err != nil {
				b.Fatal(n, err)
			}
		})
		run("next of a rare subject", func(b *testing.B) {
			if got := firstOf(b, store, "edits.rare"); got != rareOffset {
				b.Fatal(got)
			}
		})
		run("last of an absent subject", func(b *testing.B) {
			if got, err := l.LastOf("edits.absent"); got != 0 || err != nil {
				b.Fatal(got, err)
			}
		})
	})
}

func firstOf(t testing.TB, store part.Store, topic geo.Topic) (found geo.Offset) {
	for rest := everything; found == 0; {
		run := store.NextSpan(geo.Topics{topic}, rest)
		if run.Len() == 0 {
			break
		}
		must(t, store.Subjects(run, func(offset geo.Offset, subject string) bool {
			if topic.Matches(subject) {
				found = offset
			}
			return found == 0
		}))
		rest.First = run.Last + 1
	}
	return found
}

// BenchmarkCompaction updates random keys in batches of 100, with all the background work but for a checkpoint every 100,000 updates.
func BenchmarkCompaction(b *testing.B) {
	for _, keys := range []int{10_000, 1_000_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			l := newBenchLog(b, Config{History: 1}, nil)
			random := newRandom(1)
			batch := make([]entry.Entry, 100)
			update := func(key func() int) {
				for i := range batch {
					body := fmt.Appendf(nil, "%x", random.Uint64())
					batch[i] = entry.Entry{Offset: l.Last() + geo.Offset(i+1), Subject: fmt.Append(nil, "keys.", key()), Body: body}
				}
				l.Append(batch)
				superseded, err := l.Superseded(math.MaxInt)
				must(b, err)
				l.Delete(superseded)
				must(b, l.Flush())
				_, err = l.Rewrite(false)
				must(b, err)
				if l.Last()%100_000 == 0 {
					_, err = l.Sync()
					must(b, errors.Join(err, l.Release()))
				}
			}
			created := 0
			for created < keys {
				update(func() int {
					created++
					return created - 1
				})
			}
			for b.Loop() {
				update(func() int { return random.IntN(keys) })
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(batch)), "ns/update")
		})
	}
}
