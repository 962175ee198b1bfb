//go:build slow

package node_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// newMixedDeployment starts us-east with several nodes, and eu-west and tokyo with one each.
func newMixedDeployment(t *testing.T, brokers int, changes ...func(*configs.Config)) (w *deployment, usEast []geo.Region, writer func() geo.Region) {
	cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"eu-west", "tokyo", "us-east"}, BrokersIn: map[geo.Region]int{"us-east": brokers}})
	for i := range brokers {
		usEast = append(usEast, geo.Region(lab.NodeName("us-east", i)))
	}
	w = deploy(t, append([]geo.Region{"eu-west", "tokyo"}, usEast...), cfgs, func(c *configs.Config) {
		c.Failover.HomeAfter = heartbeat
		for _, change := range changes {
			change(c)
		}
	})
	writer = func() geo.Region {
		if brokers > 2 {
			return usEast[0]
		}
		master, _ := w.master()
		return master
	}
	return w, usEast, writer
}

// checkMembershipChanges removes tokyo, purges its log, and adds it again, while the other regions keep publishing.
func checkMembershipChanges(t *testing.T, brokers int) {
	const stream = "ORDERS@tokyo"
	w, usEast, writer := newMixedDeployment(t, brokers)
	w.publishRange(writer(), "orders.x", 1, 1)
	w.publishAlternately("tokyo", 4)
	stopPublishing := w.publishWithoutFailure("eu-west", writer())
	w.removeRegion("tokyo")
	w.stop("tokyo")
	for _, name := range usEast {
		w.awaitRegions(name, originalRegions...)
	}
	w.purgeErased(usEast[len(usEast)-1], stream, 2, "tokyo")
	w.awaitCount(stream, "orders.>", 2, "eu-west", writer())
	testkit.Await(t, startTimeout, func(context.Context) error { return w.haveEntries(usEast, stream, 2) })

	w.start("tokyo")
	w.await("tokyo")
	w.addRegion("tokyo", usEast[0])
	w.awaitState("tokyo", states.Up, "tokyo")
	w.publishRange("tokyo", "orders.erased", 1, 1)
	w.awaitCount(stream, "orders.erased", 1, "eu-west", "tokyo", writer())
	stopPublishing()
	w.awaitNoProblems("eu-west")
}

// haveEntries returns an error unless each node reports that many entries in its copy of a stream.
func (w *deployment) haveEntries(nodes []geo.Region, stream string, want uint64) error {
	for _, name := range nodes {
		logs := w.nodes[name].Backend().Local().Logs
		if !slices.ContainsFunc(logs, func(l api.Log) bool { return l.Stream == stream && l.NoOrigin && l.Entries == want }) {
			return fmt.Errorf("%s does not have %d entries of %s without an origin: %+v", name, want, stream, logs)
		}
	}
	return nil
}

func TestSlowMembershipChangesWithMasterAndSlave(t *testing.T) { checkMembershipChanges(t, 2) }

func TestSlowMembershipChangesInCluster(t *testing.T) { checkMembershipChanges(t, 3) }

func TestSlowLogRegionsChangeWithMasterAndSlave(t *testing.T) {
	w, _, writer := newMixedDeployment(t, 2)
	w.checkLogRegionsReload(writer)
}

func TestSlowLogRegionsChangeInCluster(t *testing.T) {
	w, _, writer := newMixedDeployment(t, 3)
	w.checkLogRegionsReload(writer)
}
