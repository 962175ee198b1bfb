package logstore

import (
	"errors"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestStoppedReportsDamageAndContinues(t *testing.T) {
	t.Parallel()
	s := startWithReplica(t)
	entries := sized(time.Now().Add(-time.Hour), 600<<10, 600<<10, 600<<10, 1, 1, 1, 1)
	must.NoError(t, must.Get(s.Appender(t.Context(), testLog, AppenderConfig{}))(t).Append(t.Context(), entries[:5]))
	restartCorrupted(t, s)
	must.NoError(t, must.Get(s.Appender(t.Context(), testLog, AppenderConfig{Last: 5}))(t).Append(t.Context(), entries[5:]))
	must.NoError(t, s.Discard(t.Context(), testLog, geo.Ranges{{First: 2, Last: 2}}))
	must.NoError(t, s.Stop())

	stopped := must.Get(OpenStopped(s.cfg.Data))(t)
	defer stopped.Close()
	var read, damaged geo.Ranges
	for e, err := range stopped.Entries(t.Context(), testLog.Stream(), geo.Range{First: 1, Last: 6}) {
		if hole, isDamage := errors.AsType[*part.HoleError](err); isDamage {
			damaged = damaged.Add(hole.Offsets)
			continue
		}
		must.NoError(t, err)
		read = read.Add(geo.Range{First: e.Offset, Last: e.Offset})
	}
	wantOffsets(t, "read", read, geo.RangesOf([]geo.Offset{1, 3, 6}).List())
	wantOffsets(t, "damaged", damaged, "4…5")
}
