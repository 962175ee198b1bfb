package failover

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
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
	ctrl := &Controller{Deps: Deps{
		Shared:  &service.Shared{},
		Workers: fakeWorkers{logs: all, former: func(l *logs.Log) bool { return l.ID.Log == "FORMER" }},
	}}
	written := ctrl.writtenLogs()
	if len(written) != 4 {
		t.Errorf("producers write %d logs", len(written))
	}
	for _, l := range written {
		if taking, err := acceptsWrites(t.Context(), l); err != nil || taking != (l.ID.Log == "OPEN") {
			t.Errorf("%s accepts writes: %v, %v", l.ID, taking, err)
		}
	}
}

// A log that the broker does not report on may have entries that no other region has.
func TestReplicationCheckOverlooksNoEntries(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	log := &logs.Log{ID: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}, Region: "us-east", Store: &logs.Store{Broker: b}}
	records, err := logs.OpenRecords(t.Context(), b, "us-east", 1)
	if err != nil {
		t.Fatal(err)
	}
	ctrl := &Controller{Deps: Deps{
		Shared:  &service.Shared{Config: &configs.Config{Region: "us-east"}, Records: records},
		Workers: fakeWorkers{logs: []*logs.Log{log}},
	}}
	if err := ctrl.checkReplicated(t.Context(), nil); err != nil {
		t.Errorf("without a copy: %v", err)
	}

	if _, err := b.OpenOrigin(t.Context(), logdef.LogConfig{ID: log.ID, Topics: []geo.Topic{"orders.>"}}); err != nil {
		t.Fatal(err)
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := ctrl.checkLogs(cancelled, nil); !errors.Is(err, api.ErrNotReady) {
		t.Errorf("after a failed lookup: got %v, want %v", err, api.ErrNotReady)
	}

	// No status request has counted this entry yet.
	orphan := ledger.Record{Log: log.ID, Epoch: 1, Entry: entry.Entry{Offset: 1, Subject: []byte("orders.created")}, At: time.Now()}
	if err := records.Ledger.Put(t.Context(), orphan); err != nil {
		t.Fatal(err)
	}
	if err := ctrl.checkReplicated(t.Context(), nil); !errors.Is(err, api.ErrRefused) {
		t.Errorf("with an entry in the ledger: got %v, want %v", err, api.ErrRefused)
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
