package broker

import (
	"testing"

	"geomq/broker/log/logstore"
	"geomq/geo"
)

// The result must be correct for any previous tail, and after a restart.
func TestSkipLargeRange(t *testing.T) {
	t.Parallel()
	const through = 1_000_000
	for name, c := range map[string]struct {
		before func(*CommitLog) error
		left   geo.Range
	}{
		"with entries": {func(*CommitLog) error { return nil }, geo.Range{First: 1, Last: 10}},
		"trimmed":      {func(l *CommitLog) error { return l.Trim(deadline(t), 11) }, geo.Range{First: 11, Last: 10}},
		"without tail": {func(l *CommitLog) error { return l.DeleteEntries(deadline(t), []geo.Offset{8, 9, 10}) }, geo.Range{First: 1, Last: 7}},
		"emptied singly": {func(l *CommitLog) error {
			return l.DeleteEntries(deadline(t), []geo.Offset{1, 2, 3, 4, 5, 6, 7, 8, 9, 10})
		}, geo.Range{First: 11, Last: 10}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, "eu-west")
			b := openBroker(t, cfg)
			l := openReplica(t, b, 1)
			appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 10))
			if err := c.before(l); err != nil {
				t.Fatal(err)
			}
			skip(t, l, 10, through)
			appendAll(t, l, logstore.AppenderConfig{Last: through}, makeEntries(through+1, through+5))
			skip(t, l, through+5, through+8)
			want := append(makeEntries(c.left.First, c.left.Last), makeEntries(through+1, through+5)...)
			for start := range 2 {
				if e := extentOf(t, l); e.Last != through+8 || e.Entries != uint64(len(want)) {
					t.Errorf("at start %d it holds %+v", start, e)
				}
				sameEntries(t, readTo(t, l, c.left.First, through+5), want)
				if err := b.Close(); err != nil {
					t.Fatal(err)
				}
				b = openBroker(t, cfg)
				l = openReplica(t, b, 1)
			}
			if e := extentOf(t, l); e.Last != through+8 || e.Entries != uint64(len(want)) {
				t.Errorf("final extent is %+v", e)
			}
			appendAll(t, l, logstore.AppenderConfig{Last: through + 8}, makeEntries(through+9, through+9))
			sameEntries(t, readTo(t, l, through+1, through+9), append(makeEntries(through+1, through+5), makeEntries(through+9, through+9)...))
		})
	}
}
