package cluster

import (
	"testing"

	"geomq/geo"
	"geomq/internal/sys"
)

func TestLeaderChangeIsSignalledOnlyForThatLog(t *testing.T) {
	r := NewReports("a")
	id := geo.CommitLog{Log: "A", Queue: geo.SoleQueue, Origin: "r"}
	for _, step := range []struct {
		ends    string
		changed bool
	}{{`"B@r":1`, false}, {`"A@r":0`, true}, {`"A@r":5,"B@r":1`, false}, {``, true}} {
		changed := r.LeaderChange(id)
		r.receive([]byte(`{"broker":"b","ends":{` + step.ends + `}}`))
		if sys.IsClosed(changed) != step.changed {
			t.Errorf("after the report {%s}, signalled is %t", step.ends, !step.changed)
		}
	}
}
