package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/mirror"
)

// A broker that is slow while a new epoch's holes are written must not cause further epochs.
func TestFailedStepIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &recovery{origin: &Origin{Log: &logs.Log{Logger: slog.New(slog.DiscardHandler)}}}
		tries, slow := 0, errors.New("no ack for 5s")
		event, err := o.retry(t.Context(), func() (machine.Event, error) {
			if tries++; tries < 5 {
				return nil, slow
			}
			return machine.Executed{}, nil
		})
		if _, made := event.(machine.Executed); !made || err != nil || tries != 5 {
			t.Errorf("after %d tries: %v, %v", tries, event, err)
		}
		if _, err := o.retry(t.Context(), func() (machine.Event, error) { return nil, slow }); !errors.Is(err, slow) {
			t.Errorf("a step that always fails returns %v", err)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		tries = 0
		_, _ = o.retry(gone, func() (machine.Event, error) { tries++; return nil, slow })
		if tries != 1 {
			t.Errorf("%d attempts after cancellation", tries)
		}
	})
}

// The local brokers used up all of open_wait. Another region may have the lost entries and needs time to reply.
func TestOtherRegionsGetTimeAfterSlowBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := &configs.Config{Broker: configs.Broker{OpenWait: 30 * time.Second}}
		facts := checkpoint.Facts{Others: []geo.Region{"eu-west"}, UncleanReason: "its machine lost power", RecoveryTimeout: cfg.Broker.OpenWait, QueryTimeout: logs.StartupWait}
		o := &recovery{
			origin: &Origin{manager: New(Deps{Shared: &service.Shared{Settings: testkit.FixedSettings{Config: cfg}}})}, machine: machine.New(facts), start: time.Now(),
		}
		time.Sleep(cfg.Broker.OpenWait)
		o.reserveQueryTime()
		if next := o.machine.Step(machine.Tick{Elapsed: o.waited + time.Second}); !isWait(next) {
			t.Errorf("eu-west got no time to reply: %s", next)
		}
		if next := o.machine.Step(machine.Tick{Elapsed: o.waited + logs.SlowQueryTimeout}); isWait(next) {
			t.Errorf("the wait exceeds its limit: %s", next)
		}
	})
}

// An interrupted recovery restarts beyond the offsets that it had learned, even if the reporting region is unreachable
// by then.
func TestReportedOffsetsAreCheckpointedFirst(t *testing.T) {
	dir := t.TempDir()
	open := func() *checkpoint.DataDir {
		dataDir, err := checkpoint.OpenDataDir(dir, "us-east", false, nil)
		if err != nil {
			t.Fatal(err)
		}
		return dataDir
	}
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	facts := checkpoint.Facts{Log: id, Own: geo.Extent{First: 1, Last: 100, Epochs: geo.FirstEpochs()}, Others: []geo.Region{"eu-west"}, RecoveryTimeout: 1}
	o := &recovery{origin: &Origin{Log: &logs.Log{ID: id, DataDir: open()}}}
	o.origin.DataDir.FillFacts(&facts, false)
	o.machine = machine.New(facts)
	first, ok := o.machine.Step(machine.Response{Region: "eu-west", Exists: true, Extent: geo.Extent{
		First: 1, Last: 700_000, Epochs: append(geo.FirstEpochs(), geo.Epoch{Number: 5, PrevEnd: 1, First: 2}),
	}}).(machine.NewEpoch)
	if !ok || first.Epoch.First < 700_000 {
		t.Fatalf("it decides %s", o.machine.Decision())
	}
	if err := o.markUnclean(); err != nil {
		t.Fatal(err)
	}
	open().FillFacts(&facts, false) // the process has died
	again := machine.New(facts)
	again.Step(machine.NoResponse{Region: "eu-west"})
	second, ok := again.Step(machine.Tick{Elapsed: 2}).(machine.NewEpoch)
	if !ok || second.Epoch.First < first.Epoch.First {
		t.Errorf("decision after restart: %s", again.Decision())
	}
	if second.Lost.Known {
		t.Errorf("the loss is reported as known: %s", second)
	}
}

// slowSurveyor is a region that replies immediately unless it must search its copy for holes.
type slowSurveyor struct{}

func (slowSurveyor) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	var ask mirror.Query
	if err := json.Unmarshal(request, &ask); err != nil {
		return nil, err
	}
	if ask.Lacking {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return json.Marshal(mirror.HolderState{Region: to, Exists: true, Ready: true, Extent: geo.Extent{First: 1, Last: 110, Entries: 110, Epochs: geo.FirstEpochs()}})
}

// uncleanRecovery returns the recovery of a log that ends at 100 and may have lost its tail.
func uncleanRecovery(group *sync.WaitGroup) *recovery {
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	cfg := &configs.Config{Broker: configs.Broker{OpenWait: 30 * time.Second}}
	return &recovery{
		origin: &Origin{
			Log:     &logs.Log{ID: id, Region: id.Origin, Querier: slowSurveyor{}},
			manager: New(Deps{Shared: &service.Shared{Settings: testkit.FixedSettings{Config: cfg}, Tasks: group}}),
		},
		machine: machine.New(checkpoint.Facts{
			Log: id, Own: geo.Extent{First: 1, Last: 100, Entries: 100, Epochs: geo.FirstEpochs()}, Others: []geo.Region{"eu-west"},
			UncleanReason: "its machine lost power", RecoveryTimeout: cfg.Broker.OpenWait, QueryTimeout: logs.StartupWait,
		}),
		start: time.Now(), answers: make(chan answer, 1), queries: map[geo.Region]query{},
	}
}

func TestLocalWorkDoesNotUseUpOpenWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := uncleanRecovery(new(sync.WaitGroup))
		time.Sleep(time.Minute) // the origin scans its own log
		for range 2 {
			if next := o.machine.Step(o.wait(t.Context(), machine.Wait{})); !isWait(next) {
				t.Fatalf("eu-west was never queried, and the decision is: %s", next)
			}
		}
	})
}

func TestRegionWithSlowHoleScanIsNotUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var group sync.WaitGroup
		defer group.Wait()
		o := uncleanRecovery(&group)
		decision := o.machine.Decision()
		for isWait(decision) {
			decision = o.machine.Step(o.wait(t.Context(), decision.(machine.Wait)))
		}
		if pull, ok := decision.(machine.PullBack); !ok || pull.Through != 110 {
			t.Errorf("eu-west has the log up to 110, and the decision is: %s", decision)
		}
	})
}
