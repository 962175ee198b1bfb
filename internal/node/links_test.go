package node

import (
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/replication"
	"geomq/internal/node/service"
	"geomq/internal/testkit"
)

// TestDataLinksShareTheNodesAdmission: admission limits concurrent connection attempts only if all
// links use the same one. Links of control logs are exempt, so that they never queue behind data.
func TestDataLinksShareTheNodesAdmission(t *testing.T) {
	cfg := configs.Defaults()
	cfg.Region = "us-east"
	shared := &service.Shared{Config: &cfg, Settings: testkit.FixedSettings{Config: &cfg}}
	f := &linkFactory{shared: shared, tuning: replication.NewTuning(replication.TuningDeps{Shared: shared})}
	for _, id := range []geo.CommitLog{
		{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"},
		{Log: "PAYMENTS", Queue: geo.SoleQueue, Origin: "ap-south"},
		{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}, // as a slave replicates it
	} {
		if f.linkConfig(id, []geo.Region{id.Origin}).Admission != &f.admission {
			t.Errorf("the link of %s does not use the node's admission", id)
		}
	}
	if id := geo.ControlLog("eu-west"); f.linkConfig(id, []geo.Region{id.Origin}).Admission != nil {
		t.Errorf("the link of the control log %s has to wait for admission", id)
	}
}
