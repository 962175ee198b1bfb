package private

import (
	"os"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// search returns the result of Search, and the number of blocks that it read.
func (s *fileServer) search(t rapid.TB, filter string) (found, corrupt geo.Ranges, read int) {
	t.Helper()
	found, corrupt, err := s.Search(filter, func(geo.Offset) error { read++; return nil })
	must.NoError(t, err)
	return found, corrupt, read
}

// Search finds what a filtered consumer receives, whether summaries are missing, outdated or corrupt.
func TestSearchMatchesServer(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dir := t.TempDir()
		defer os.RemoveAll(dir)
		s := startFileServer(rt, dir, rapid.SampledFrom([]int64{-1, 300}).Draw(rt, "retention"))
		defer func() { natstest.Stop(s.server) }()
		if rapid.IntRange(0, 3).Draw(rt, "compress") == 3 {
			s.Compress()
		}
		s.publish(rt, 200)
		rt.Repeat(map[string]func(*rapid.T){
			"mutate":    s.mutate,
			"summarize": func(rt *rapid.T) { must.NoError(rt, s.Summarize()) },
			"corrupt a summary": func(rt *rapid.T) {
				if numbers, _ := numberedFiles(s.summaries(), ".sum"); len(numbers) > 0 {
					damage(rt, s.summary(rapid.SampledFrom(numbers).Draw(rt, "summary")))
				}
			},
			"search": func(rt *rapid.T) {
				filter := rapid.SampledFrom([]string{"events.1", "events.3", "events.9", "*.2", ">"}).Draw(rt, "filter")
				var want []geo.Offset
				s.each(rt, ">", func(m *Message) {
					if server.SubjectMatchesFilter(m.Subject, filter) {
						want = append(want, geo.Offset(m.Sequence))
					}
				})
				if found, corrupt, _ := s.search(rt, filter); !slices.Equal(geo.OffsetsOf(found), want) || len(corrupt) > 0 {
					rt.Fatalf("found %s and the corrupt %s, want %s", found, corrupt, geo.RangesOf(want))
				}
			},
		})
	})
}

func TestSearchReadsOnlyBlocksWithMatches(t *testing.T) {
	dir := t.TempDir()
	s := startFileServer(t, dir, -1)
	defer func() { natstest.Stop(s.server) }()
	var want []geo.Offset
	for range 3 {
		s.publish(t, 300)
		seq, _, err := s.StoreMsg("events.rare.1", nil, nil, 0)
		must.NoError(t, err)
		want = append(want, geo.Offset(seq))
	}
	s.publish(t, 300)
	check := func(when string, least, most int) {
		t.Helper()
		if found, _, read := s.search(t, "events.rare.*"); !slices.Equal(geo.OffsetsOf(found), want) || read < least || read > most {
			t.Errorf("%s: found %s in %d blocks, want %v in %d to %d", when, found, read, want, least, most)
		}
	}
	check("without summaries", 15, 30) // the index excludes the first and the last quarter
	must.NoError(t, s.Summarize())
	natstest.Stop(s.server)
	s = startFileServer(t, dir, -1)
	check("after a restart", 3, 3)

	// Summarize skips blocks whose subjects are not in memory. The first search writes their summaries.
	must.NoError(t, s.DropSummaries())
	must.NoError(t, os.Mkdir(s.summaries(), 0o700))
	check("in an old log", 15, 30)
	check("again", 3, 3)

	_, err := s.Compact(uint64(want[2]))
	must.NoError(t, err)
	oldest, _ := s.BlockNumbers()
	must.NoError(t, s.PruneSummaries(oldest))
	if numbers, err := numberedFiles(s.summaries(), ".sum"); err != nil || len(numbers) == 0 || numbers[0] != oldest {
		t.Errorf("the oldest block is %d, but there are summaries of %v (%v)", oldest, numbers, err)
	}
}

// A corrupt message is reported only if it may be a match.
func TestSearchReportsCorruptMatch(t *testing.T) {
	s := startFileServer(t, t.TempDir(), -1)
	defer natstest.Stop(s.server)
	_, _, err := s.StoreMsg("events.rare", nil, []byte("body"), 0)
	must.NoError(t, err)
	s.publish(t, 100)
	must.NoError(t, s.Summarize())
	flipBit(t, blockPath(s.files.msgs(), 1), 8*recordStart)
	if found, corrupt, _ := s.search(t, "events.rare"); len(found) > 0 || !slices.Equal(geo.OffsetsOf(corrupt), []geo.Offset{1}) {
		t.Errorf("found %s and the corrupt %s", found, corrupt)
	}
	if found, corrupt, _ := s.search(t, "events.0"); len(found) == 0 || len(corrupt) > 0 {
		t.Errorf("found %s and the corrupt %s", found, corrupt)
	}
}
