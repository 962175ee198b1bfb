package status

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestClientStreamsAreBlockedByAFullDiskOrTheirLimit(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c, _ := newCollector(t)
	c.Broker = openBroker(t)
	c.Config.Own.MaxBytes = 1000
	monitor := NewClientStreams(c.Shared)
	nc := must.Get(testkit.Connect(c.Broker.URL()))(t)
	t.Cleanup(nc.Close)
	js := must.Get(testkit.JetStream(nc))(t)
	jobs := must.Get(js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}}))(t)
	publish := func(want error) {
		t.Helper()
		must.NoError(t, monitor.check(ctx))
		if _, err := js.Publish(ctx, "jobs", make([]byte, 600), jetstream.WithRetryAttempts(0)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	publish(nil)
	c.Gate.Close(logs.GateDisk, "the disk is full")
	publish(jetstream.ErrNoStreamResponse)
	c.Gate.Open(logs.GateDisk)
	publish(nil)

	// Unlike the disk's state, the size counts only at the next listing.
	monitor.listed = time.Now().Add(-listInterval)
	publish(jetstream.ErrNoStreamResponse)
	must.NoError(t, jobs.Purge(ctx))
	monitor.listed = time.Now().Add(-listInterval)
	publish(nil)
}

// The stream is already above the limit when the monitor starts, as after an upgrade.
func TestClientStreamsAreLimitedToAShareOfTheDiskByDefault(t *testing.T) {
	t.Parallel()
	const mib = 1 << 20
	ctx := t.Context()
	c, _ := newCollector(t)
	c.Broker = openBroker(t)
	nc := must.Get(testkit.Connect(c.Broker.URL()))(t)
	t.Cleanup(nc.Close)
	js := must.Get(testkit.JetStream(nc))(t)
	jobs := must.Get(js.CreateStream(ctx, jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}}))(t)
	for range 3 {
		must.Get(js.Publish(ctx, "jobs", make([]byte, mib/2)))(t)
	}
	monitor := NewClientStreams(c.Shared)
	for _, step := range []struct {
		disk             uint64
		maxStore, option configs.Bytes
		want             error
	}{
		{disk: 4 * mib, want: jetstream.ErrNoStreamResponse},
		{disk: 4 * mib, option: 2 * mib},
		{disk: 8 * mib, maxStore: 4 * mib, want: jetstream.ErrNoStreamResponse},
		{disk: 8 * mib},
	} {
		c.Config.Own.MaxBytes = step.option
		c.Disk = diskspace.New(diskspace.Config{
			Measure:  func(string) (diskspace.Usage, error) { return diskspace.Usage{Free: step.disk, Total: step.disk}, nil },
			MaxStore: step.maxStore, Stored: func() (uint64, error) { return 0, nil },
		})
		c.Disk.Check()
		monitor.listed = time.Time{}
		must.NoError(t, monitor.check(ctx))
		if _, err := js.Publish(ctx, "jobs", nil, jetstream.WithRetryAttempts(0)); !errors.Is(err, step.want) {
			t.Errorf("%+v: got %v", step, err)
		}
		if problems := monitor.Problems(); (len(problems) > 0) != (step.want != nil) {
			t.Errorf("%+v: the problems are %q", step, problems)
		}
		must.Get(jobs.GetMsg(ctx, 1))(t)
	}
}

func TestRemovingARegionWithClientStreamsIsALoss(t *testing.T) {
	c, _ := newCollector(t)
	monitor := NewClientStreams(c.Shared)
	report := must.Get(json.Marshal(api.ClientStreams{Region: "eu-west", Streams: []string{"JOBS"}}))(t)
	monitor.Apply(control.Record{Payload: control.Payload(report)})
	for _, want := range []struct {
		op   lifecycle.Operation
		loss bool
	}{
		{lifecycle.Operation{Kind: lifecycle.RegionRemove, Region: "eu-west"}, true},
		{lifecycle.Operation{Kind: lifecycle.RegionRebuild, Region: "eu-west"}, true},
		{lifecycle.Operation{Kind: lifecycle.RegionRebuild, Region: "eu-west", DisksLost: true}, false},
		{lifecycle.Operation{Kind: lifecycle.RegionDrain, Region: "eu-west"}, false},
		{lifecycle.Operation{Kind: lifecycle.RegionRemove, Region: "ap-south"}, false},
	} {
		got := must.Get(monitor.Assess(t.Context(), want.op))(t)
		if loss := len(got) > 0 && got[0].Severity == lifecycle.Loss; loss != want.loss {
			t.Errorf("%s: got %+v, want a loss: %t", want.op, got, want.loss)
		}
	}
}
