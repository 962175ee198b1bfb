package retention

import (
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

func TestDelayReportsOnlyLastingHolds(t *testing.T) {
	tests := map[string]struct {
		floor    func(second int) geo.Offset // while 100 offsets become due each second
		wantHeld func(second int) bool
	}{
		"a group that keeps up is always a little behind": {
			func(s int) geo.Offset { return geo.Offset(100 * s) }, func(int) bool { return false },
		},
		"an abandoned group": {
			func(int) geo.Offset { return 1 }, func(s int) bool { return s >= 10 },
		},
		"a slow group stays reported while it advances": {
			func(s int) geo.Offset { return geo.Offset(5 * s) }, func(s int) bool { return s >= 10 },
		},
		"a group that returns": {
			func(s int) geo.Offset { return geo.Offset(s / 30 * (100*s + 100)) }, func(s int) bool { return s >= 10 && s < 30 },
		},
	}
	for name, test := range tests {
		var d delay
		for second := range 59 {
			since := d.update(time.Unix(int64(second), 0), test.floor(second), geo.Offset(100*second+100))
			if held := !since.IsZero(); held != test.wantHeld(second) {
				t.Errorf("%s: after %d s, held is %t", name, second, held)
			}
		}
	}
}

// subjects is a log with a subject at each offset from 1 on. An empty one is damage.
type subjects struct {
	list     []string
	searched int
}

func (s *subjects) Matching(topics geo.Topics, r geo.Range, _ int) (part.Matches, error) {
	s.searched++
	one := geo.Ranges{{First: r.First, Last: r.First}}
	found := part.Matches{Through: r.First}
	switch subject := s.list[r.First-1]; {
	case subject == "":
		found.Holes = one
		found.Corrupt = true
	case topics.Matches(subject):
		found.Offsets = one
	}
	return found, nil
}

func TestFirstNeededEntry(t *testing.T) {
	log := &subjects{list: []string{"a.1", "a.2", "b.3", "a.4", "b.5", "", "c.7"}}
	tests := []struct {
		topic geo.Topic
		done  geo.Ranges
		due   geo.Offset
		want  geo.Offset
	}{
		{">", nil, 5, 1},
		{">", logs.DoneThrough(5), 5, 0},
		{">", geo.Ranges{{First: 1, Last: 1}, {First: 3, Last: 5}}, 5, 2},
		{"b.*", nil, 5, 3},
		{"b.*", geo.Ranges{{First: 3, Last: 3}}, 5, 5},
		{"b.*", nil, 5, 3}, // after a reset
		{"c.*", nil, 5, 0},
		{"c.*", nil, 7, 6},
	}
	var s searches
	for _, test := range tests {
		need := logs.Need{By: api.WaitsForGroup, Topics: geo.Topics{test.topic}, Done: test.done}
		got, err := s.firstNeeded(t.Context(), log, need, geo.Range{First: 1, Last: test.due})
		if got != test.want || err != nil {
			t.Errorf("%+v: got %d, %v", test, got, err)
		}
		s.forgetUnused()
	}
}

func TestIdleFilterSearchesEachOffsetOnce(t *testing.T) {
	log := &subjects{list: []string{"a.1", "a.2", "a.3", "a.4"}}
	var s searches
	for last := range geo.Offset(4) {
		if got, _ := s.firstNeeded(t.Context(), log, logs.Need{Topics: geo.Topics{"b.*"}}, geo.Range{First: 1, Last: last + 1}); got != 0 {
			t.Fatalf("offset %d is needed", got)
		}
		s.forgetUnused()
	}
	if log.searched != 4 {
		t.Errorf("it searched %d offsets", log.searched)
	}
}
