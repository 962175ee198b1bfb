package delayed

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/service"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// inProcessAdmin serves the admin API without sockets, so that tests can use fake time.
type inProcessAdmin http.HandlerFunc

func (serve inProcessAdmin) Holder(context.Context, geo.Region) (*peers.Client, error) {
	return apiclient.Using("leader", &http.Client{Transport: serve})
}

func (serve inProcessAdmin) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	serve(w, r)
	return w.Result(), nil
}

// assessTransactions plans a removal on a node that has to ask the log's leader.
func assessTransactions(t *testing.T, leader http.HandlerFunc) ([]lifecycle.Consequence, error) {
	log := &logs.Log{
		ID:     geo.CommitLog{Log: "ORDERS-LATER", Queue: geo.SoleQueue, Origin: "us-east"},
		Config: configs.Log{Name: "ORDERS-LATER", Topics: []geo.Topic{schedule.Topic("ORDERS")}},
	}
	l := Lifecycle{Scheduler: New(Deps{Shared: &service.Shared{Workers: oneLog{log: log}}}), Peers: inProcessAdmin(leader), Transactions: true}
	return l.Assess(t.Context(), lifecycle.Operation{Kind: lifecycle.RegionRemove, Region: "us-east"})
}

func TestOnlyTransactionsThatStayOpenAreALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for progress, want := range map[uint64]lifecycle.Severity{0: lifecycle.Loss, 1: lifecycle.Pending} {
			var committed atomic.Uint64
			got, err := assessTransactions(t, func(w http.ResponseWriter, _ *http.Request) {
				open := committed.Add(progress) + 1
				w.Header().Set("Content-Type", "application/json")
				json.NewEncoder(w).Encode(api.LaterBacklog{Transactions: 1, OldestTransaction: open, Through: open})
			})
			if err != nil || len(got) != 1 || got[0].Severity != want {
				t.Errorf("with %d commits per poll: %+v, %v", progress, got, err)
			}
		}
	})
}

func TestBacklogIsUnknownIfTheLeaderCannotCountIt(t *testing.T) {
	if got, err := assessTransactions(t, http.NotFound); err == nil {
		t.Errorf("got %+v, want an error", got)
	}
}

type oneLog struct {
	logs.Set
	log *logs.Log
}

func (s oneLog) Logs() []*logs.Log { return []*logs.Log{s.log} }
