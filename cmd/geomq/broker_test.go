package main

import (
	"testing"

	"geomq/admin"
)

// Gossip no longer lists the dead node, but the master reports its copy as offline.
func TestDeadSlaveIsListed(t *testing.T) {
	log := admin.Log{Region: "us-east", Stream: "ORDERS@us-east", Election: &admin.Election{}, Copies: []admin.Copy{{Node: "us-east-1", Master: true}, {Node: "us-east-2", Offline: true}}}
	st := &admin.Status{Regions: []admin.Region{{Name: "us-east", Nodes: []admin.Node{{Name: "us-east-1", Answering: true}}}}, Logs: []admin.Log{log, log}}
	if rows := brokerRows(st); len(rows) != 2 || rows[1].Node != "us-east-2" || rows[1].State != "silent" || rows[1].Behind != 2 {
		t.Errorf("%+v", rows)
	}
}
