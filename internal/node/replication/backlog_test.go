package replication

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// sharedControlLog is one node's view of a region's records. Like a Writer, it reads those of other nodes only when it writes.
type sharedControlLog struct {
	service.ControlLog
	region *[]control.Record
	read   int
}

func (l *sharedControlLog) PutReliable(r control.Record, _ func(control.Record, geo.Offset) bool) <-chan struct{} {
	if _, err := r.Encode(); err == nil {
		*l.region = append(*l.region, r)
	}
	l.read = len(*l.region)
	done := make(chan struct{})
	close(done)
	return done
}

func (l *sharedControlLog) Last(key string) (last control.Record, known bool) {
	for _, r := range (*l.region)[:l.read] {
		if r.Key == key {
			last = r
		}
	}
	return last, true
}

type oneCopy struct {
	Workers
	copy *Copy
}

func (w oneCopy) Copies() []*Copy { return []*Copy{w.copy} }

// originAt answers the queries for a log's last offset.
type originAt geo.Offset

func (o originAt) Ask(_ context.Context, to geo.Region, _ []byte) ([]byte, error) {
	return json.Marshal(mirror.HolderState{Region: to, Ends: []*mirror.Ended{{Last: geo.Offset(o)}}})
}

// newLeader returns a replica that ends at offset 10, on a node that has just become its leader.
func newLeader(records *[]control.Record) *Copy {
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	log := &logs.Log{ID: id, Region: "eu-west", Link: mirror.NewLink(mirror.LinkConfig{Log: id, Holders: []geo.Region{id.Origin}})}
	log.Link.SetPosition(10)
	log.Leads.Store(true)
	mgr := New(Deps{Shared: &service.Shared{Config: &configs.Config{Node: "eu-west-1"}, ControlLog: &sharedControlLog{region: records}}})
	c := mgr.Copy(log)
	mgr.Workers = oneCopy{copy: c}
	return c
}

func reportFor(t *testing.T, c *Copy, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	c.manager.ReportEvents(ctx)
}

func TestNewLeaderKnowsTheBacklogOfAnUnreachableOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var records []control.Record
		first := newLeader(&records)
		var asked time.Time
		for _, last := range []originAt{400, 700, 910} {
			asked = time.Now()
			if err := mirror.QueryEnds(t.Context(), last, "us-east", []*mirror.Link{first.Link}); err != nil {
				t.Fatal(err)
			}
			reportFor(t, first, 2*lagInterval)
		}
		if len(records) > 0 {
			t.Errorf("recorded while the origin responds: %+v", records)
		}
		reportFor(t, first, time.Minute)

		second := newLeader(&records)
		reportFor(t, second, time.Minute)
		if s := second.Link.Status(); s.End != 910 || !s.EndAt.Equal(asked) || len(records) != 1 {
			t.Fatalf("the origin ended at %d as of %s, want 910 as of %s; the records are %+v", s.End, s.EndAt, asked, records)
		}

		second.recordBacklog(&mirror.LinkStatus{Origin: true, Fresh: true}, nil)
		third := newLeader(&records)
		reportFor(t, third, time.Minute)
		if s := third.Link.Status(); !s.EndAt.IsZero() {
			t.Errorf("after the origin has returned, its offset %d is still restored", s.End)
		}
	})
}
