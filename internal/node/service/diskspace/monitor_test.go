package diskspace

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/internal/admin/api"
)

// test simulates a node's disk and store.
type test struct {
	*Monitor
	free, stored uint64 // percent of the disk, bytes
	reported     []string
}

func newTest(maxStore configs.Bytes) *test {
	t := &test{free: 50}
	t.Monitor = New(Config{
		Node: "n1", Limits: configs.Disk{StopReplicas: 10, FenceOrigins: 5}, MaxStore: maxStore,
		Measure: func(string) (Usage, error) { return Usage{Free: t.free, Total: 100}, nil },
		Stored: func() (uint64, error) {
			if t.stored == 0 {
				return 0, errors.New("it does not answer")
			}
			return t.stored, nil
		},
		Changed: func(text string) { t.reported = append(t.reported, text) },
	})
	return t
}

// check measures, and verifies the state and its messages.
func (r *test) check(t *testing.T, state api.DiskState, refusal, scarcity string) {
	t.Helper()
	r.Check()
	pulls, _ := r.CanReplicate()
	if now := r.Now(); now.State != state || pulls != (scarcity == "") {
		t.Errorf("%+v, can replicate: %v", now, pulls)
	}
	for got, want := range map[string]string{r.Refusal(): refusal, r.LowReason(): scarcity} {
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Replication stops first, then producers are rejected, and each change is reported once.
func TestFullDiskStopsReplicationThenProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTest(0)
		if pulls, _ := r.CanReplicate(); !pulls || r.Refusal() != "" {
			t.Error("writes are blocked before the first check")
		}
		r.check(t, api.DiskOK, "", "")
		stopped := make(chan struct{})
		go func() { r.AwaitLow(t.Context()); close(stopped) }()
		synctest.Wait()
		r.free = 8
		r.check(t, api.DiskLow, "", "the disk of node n1 is below 10 % free")
		<-stopped
		since := r.Now().Since
		time.Sleep(time.Second)
		r.check(t, api.DiskLow, "", "free some space")
		if !r.Now().Since.Equal(since) {
			t.Error("Since changed without a change of state")
		}
		r.free = 3
		r.check(t, api.DiskFull, "the disk of node n1 is full: producers are refused below 5 % free", "free some space")
		r.free = 50
		r.check(t, api.DiskOK, "", "")
		want := []string{"the disk of node n1 is low: 8.0 % free", "the disk of node n1 is full: 3.0 % free", "the disk of node n1 is ok: 50.0 % free"}
		if !slices.Equal(r.reported, want) {
			t.Errorf("reported %q", r.reported)
		}
	})
}

// The message names the option, and an unresponsive broker changes nothing.
func TestFullStoreReportsMaxStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTest(1000)
		r.stored = 960
		r.check(t, api.DiskFull, "raise broker.max_store", "the store of node n1, broker.max_store (1kB)")
		if now := r.Now(); now.Free != 40 || now.Total != 1000 || !now.MaxStore {
			t.Errorf("%+v", now)
		}
		r.stored = 0
		r.check(t, api.DiskFull, "broker.max_store", "broker.max_store")
		r.stored = 1
		r.check(t, api.DiskOK, "", "")
	})
}
