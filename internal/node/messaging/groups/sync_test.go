package groups

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// Starting the senders for 40 regions at once lets the race detector find shared state.
func TestSyncStartsForManyRegions(t *testing.T) {
	cfg := &configs.Config{Region: "r0", Data: t.TempDir()}
	for i := range 40 {
		cfg.Regions = append(cfg.Regions, geo.Region(fmt.Sprintf("r%d", i)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	asked := make(chan geo.Region, 1000)
	shared := &service.Shared{
		Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{},
		Log: slog.New(slog.DiscardHandler), Membership: testkit.FixedMembership{},
	}
	s := newPositionSync(shared, NewPositions("r0"), echoNode{recipients: asked})
	ended := make(chan struct{})
	go func() { s.run(ctx); close(ended) }()
	all := map[geo.Region]bool{}
	for len(all) < len(cfg.Regions)-1 {
		select {
		case to := <-asked:
			all[to] = true
		case <-ctx.Done():
			t.Fatalf("only %v were contacted", all)
		}
	}
	cancel()
	<-ended
}

// echoNode reports the recipient of each update, and replies with the update.
type echoNode struct {
	Node
	recipients chan<- geo.Region
}

func (n echoNode) SendUpdate(_ context.Context, to geo.Region, update []byte) ([]byte, error) {
	n.recipients <- to
	return update, nil
}

// recordingNode applies the updates for one region to its positions.
type recordingNode struct {
	Node
	to *Positions
}

func (n recordingNode) SendUpdate(_ context.Context, to geo.Region, update []byte) ([]byte, error) {
	if to != n.to.self {
		return encode(Update{From: to}), nil
	}
	return n.to.Handle(update), nil
}

// A node that has missed an update, or has received an outdated one last, depends on the relay. Otherwise an idle group
// could wait forever for a region that does not know of its assignment.
func TestUpdateIsRelayedWithoutFurtherChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sender, relay, receiver := NewPositions("us-east"), NewPositions("eu-west"), NewPositions("ap-south")
		shared := &service.Shared{
			Config:   &configs.Config{Region: "eu-west", Data: t.TempDir()},
			Settings: testkit.FixedSettings{Config: &configs.Config{Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}},
			Role:     logs.StandaloneRole{}, Log: slog.New(slog.DiscardHandler), Membership: testkit.FixedMembership{},
		}
		s := newPositionSync(shared, relay, recordingNode{to: receiver})
		go s.run(t.Context())
		synctest.Wait()

		turn := group.Turn{Number: 1, Region: "ap-south"}
		sender.Report(PositionKey{Group: "billing", Part: "ORDERS@us-east"}, group.Progress{Life: 1, Turn: turn}, false, Backlog{})
		updates, _ := sender.Update(Cursor{}, false)
		relay.Handle(updates[0])
		time.Sleep(relayInterval + time.Second)
		if got := receiver.Shares("billing"); len(got) != 1 || got[0].Turn != turn {
			t.Errorf("ap-south has %+v, want the assignment %v", got, turn)
		}
	})
}

// silentNode reaches no other region.
type silentNode struct{ Node }

func (silentNode) SendUpdate(ctx context.Context, _ geo.Region, _ []byte) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestInitialSyncWaitsOnlyForASilentRegion(t *testing.T) {
	for want, node := range map[time.Duration]Node{0: recordingNode{to: NewPositions("eu-west")}, initialSyncTimeout: silentNode{}} {
		synctest.Test(t, func(t *testing.T) {
			cfg := &configs.Config{Region: "us-east", Regions: []geo.Region{"us-east", "eu-west"}, Data: t.TempDir()}
			shared := &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{}}
			s := newPositionSync(shared, NewPositions("us-east"), node)
			began := time.Now()
			go s.run(t.Context())
			err := s.awaitKnown(t.Context())
			if waited := time.Since(began); err != nil || waited != want {
				t.Errorf("%T: waited %v with error %v, want %v", node, waited, err, want)
			}
		})
	}
}

func TestManyPositionsAreSavedLessOftenThanDefinitions(t *testing.T) {
	const parts, rounds = 3000, 12
	synctest.Test(t, func(t *testing.T) {
		cfg := &configs.Config{Region: "us-east", Regions: []geo.Region{"us-east"}, Data: t.TempDir()}
		shared := &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{}}
		pos := NewPositions("us-east")
		define := func(name string) {
			pos.Define(&group.Definition{Name: name, Revision: 1, Life: 1, Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 10})
		}
		define("billing")
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { newPositionSync(shared, pos, nil).run(t.Context()) })

		saves := map[uint64]bool{}
		for round := range geo.Offset(rounds) {
			for part := range parts {
				pos.AddProgress(PositionKey{Group: "billing", Part: group.Part(fmt.Sprint(part))}, group.Progress{Life: 1, Done: group.UpTo(round + 1)})
			}
			time.Sleep(syncInterval)
			synctest.Wait()
			saves[pos.saved.changes] = true
		}
		if len(saves) < 2 || len(saves) > rounds/3 {
			t.Errorf("%d rounds of changes were saved %d times", rounds, len(saves))
		}

		define("audit")
		time.Sleep(2 * syncInterval)
		synctest.Wait()
		loaded := NewPositions("us-east")
		must.NoError(t, loaded.Load(filepath.Join(cfg.Data, File)))
		if loaded.Definition("audit") == nil {
			t.Error("the new definition has not been saved")
		}
	})
}
