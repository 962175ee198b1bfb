package main

import (
	"testing"

	"geomq/internal/admin/api"
)

// Gossip no longer lists the dead node, but the master reports its copy as offline.
func TestDeadSlaveIsListed(t *testing.T) {
	log := api.Log{Region: "us-east", Stream: "ORDERS@us-east", Election: &api.Election{}, Copies: []api.Copy{{Node: "us-east-1", Master: true}, {Node: "us-east-2", Offline: true}}}
	st := &api.Status{Regions: []api.Region{{Name: "us-east", Nodes: []api.Node{{Name: "us-east-1", Answering: true}}}}, Logs: []api.Log{log, log}}
	if rows := brokerRows(st); len(rows) != 2 || rows[1].Node != "us-east-2" || rows[1].State != "silent" || rows[1].Behind != 2 {
		t.Errorf("%+v", rows)
	}
}
