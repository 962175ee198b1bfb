package failover

import (
	"testing"

	"geomq/geo"
	"geomq/internal/service"
	"geomq/internal/service/logs"
)

// Covers logs that this node leads and logs whose broker is unreachable. Others need a broker request.
func TestAcceptsWrites(t *testing.T) {
	log := func(name geo.LogName, leads bool, state logs.State) *logs.Log {
		l := &logs.Log{ID: geo.CommitLog{Log: name, Origin: "us-east"}}
		l.Leads.Store(leads)
		l.Update(func(s *logs.State) { *s = state })
		return l
	}
	all := []*logs.Log{
		{ID: geo.ControlLog("us-east")},
		log("FORMER", true, logs.State{Open: true}),
		log("OPEN", true, logs.State{Open: true}),
		log("FENCED", true, logs.State{Open: true, Fenced: "us-east is drained"}),
		log("OPENING", true, logs.State{}),
		log("AWAY", false, logs.State{Open: true, DownBroker: "us-east-2"}),
	}
	o := (&Controller{Deps: Deps{
		Shared:  &service.Shared{},
		Workers: fakeWorkers{logs: all, former: func(l *logs.Log) bool { return l.ID.Log == "FORMER" }},
	}}).Commands()
	written := o.written()
	if len(written) != 4 {
		t.Errorf("producers write %d logs", len(written))
	}
	for _, l := range written {
		if taking, err := acceptsWrites(t.Context(), l); err != nil || taking != (l.ID.Log == "OPEN") {
			t.Errorf("%s accepts writes: %v, %v", l.ID, taking, err)
		}
	}
}

type fakeWorkers struct {
	Workers
	logs           []*logs.Log
	former, paused func(*logs.Log) bool
}

func (w fakeWorkers) Logs() []*logs.Log           { return w.logs }
func (w fakeWorkers) Former(l *logs.Log) bool     { return w.former(l) }
func (w fakeWorkers) LinkPaused(l *logs.Log) bool { return w.paused(l) }
