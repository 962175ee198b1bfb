package recovery

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"geomq/geo"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// An origin gives up on a holder that sends nothing for pullTimeout, so time spent queueing behind other links could
// cost it recoverable entries.
func TestRecoveryLinkBypassesAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var (
			admission mirror.Admission
			dialer    hangingDialer
		)
		linkConfig := func(id geo.CommitLog, holders []geo.Region) mirror.LinkConfig {
			return mirror.LinkConfig{
				Log: id, Holders: holders, To: "us-east", Admission: &admission, Dialer: &dialer, Replicas: noReplicas{},
				Logger: slog.New(slog.DiscardHandler),
			}
		}
		holders := []geo.Region{"eu-west"}

		const links = 100
		for range links {
			link := mirror.NewLink(linkConfig(geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}, holders))
			running.Go(func() { link.Run(ctx) })
		}
		synctest.Wait()
		admitted := dialer.dials.Load()
		if admitted == 0 || admitted == links {
			t.Fatalf("%d of %d links have dialed, want some of them to wait for admission", admitted, links)
		}

		log := &logs.Log{ID: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}}
		o := &recovery{origin: New(Deps{Shared: &service.Shared{}, Link: linkConfig}).Origin(log, nil)}
		running.Go(func() { o.pull(ctx, machine.PullBack{From: holders, Through: 100}) })
		synctest.Wait()
		if dialer.dials.Load() == admitted {
			t.Error("the recovery link has not dialed while other links wait for admission")
		}
	})
}

// hangingDialer counts connection attempts and never completes one.
type hangingDialer struct{ dials atomic.Int32 }

func (d *hangingDialer) Dial(ctx context.Context, _ geo.Region, _ []byte) (mirror.Conn, error) {
	d.dials.Add(1)
	<-ctx.Done()
	return nil, ctx.Err()
}

// noReplicas is an empty store. A link calls Create only after it has connected.
type noReplicas struct{ mirror.Replicas }

func (noReplicas) Open(context.Context, geo.CommitLog) (mirror.Replica, error) {
	return nil, mirror.ErrNoLog
}
