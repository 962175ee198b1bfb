package node

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/messaging/sequences"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

// ordersMetadata returns the metadata of a region that has the logs ORDERS and PAYMENTS.
func ordersMetadata(t *testing.T, dataDir string) *metadata {
	const text = "{region: us-east, data: d, logs: [{name: ORDERS, topics: [orders.>]}, {name: PAYMENTS, topics: [payments.>]}]}"
	cfg, err := configs.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Data = dataDir
	shared := &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Log: testkit.Log(t)}
	p := &planner{shared: shared}
	p.metadata = newMetadata(shared, nil, sequences.NewRegistry(shared, sequenceNode{p}))
	return p.metadata
}

func TestSavedGroupsAreKnownBeforeTheBrokerStarts(t *testing.T) {
	saved := groups.NewPositions("us-east")
	for _, g := range []group.Definition{
		{Name: "billing", Scope: group.Once, MaxDeliver: 3},
		{Name: "cache", Scope: group.Everywhere},
		{Name: "deleted", Scope: group.Once, Deleted: true},
	} {
		g.Topic = "orders.created"
		g.Region = "us-east"
		g.Revision, g.Life = 1, 1
		g.AckWait = time.Minute
		g.MaxAckPending = 10
		saved.Define(&g)
	}
	dir := t.TempDir()
	if err := saved.SaveSnapshot(filepath.Join(dir, groups.File)); err != nil {
		t.Fatal(err)
	}

	m := ordersMetadata(t, dir)
	if got := m.loadGroups(); !slices.Equal(got, []string{"billing"}) {
		t.Errorf("the groups %v wait for their assignment, want billing", got)
	}
	if got := m.groupNames(); !slices.Equal(got, []string{"billing", "cache"}) {
		t.Errorf("the groups %v are protected, want billing and cache", got)
	}
	if _, known := m.logs.Named("ORDERS-DLQ"); !known {
		t.Error("the dead-letter log of billing is missing")
	}
	for _, c := range []struct {
		stream, consumer string
		want             bool
	}{
		{"ORDERS@us-east", "billing", true},
		{"ORDERS@us-east", "deleted", false},
		{"ORDERS@us-east", "unknown", false},
		{"PAYMENTS@us-east", "billing", false},
		{"ORDERS", "billing", false},
	} {
		if got := m.isGroup(c.stream, c.consumer); got != c.want {
			t.Errorf("isGroup(%s, %s) = %v", c.stream, c.consumer, got)
		}
	}
}

func TestOnlyDeletionsOfDeadLettersAreTransient(t *testing.T) {
	m := ordersMetadata(t, t.TempDir())
	dead := &logs.Log{ID: geo.CommitLog{Log: "ORDERS-DLQ", Queue: geo.SoleQueue, Origin: "us-east"}}
	if !m.isTransient(control.Record{Kind: control.LogDeleted, Log: dead.ID.Stream()}) {
		t.Error("the record of a dropped dead letter never expires")
	}
	if m.isTransient(dead.PurgeRecord(7, "")) {
		t.Error("the record of a purge expires, although groups need it")
	}
	if m.isTransient(control.Record{Kind: control.LogDeleted, Log: "ORDERS@us-east"}) {
		t.Error("the audit record of a deleted message expires")
	}
}
