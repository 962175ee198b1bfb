//go:build slow

package node_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// The clients of a priority group are at different brokers, so at least two of them are served by another one.
func TestPriorityGroupsInAClusterBehaveLikeJetStream(t *testing.T) {
	brokers := []geo.Region{"us-east-1", "us-east-2", "us-east-3"}
	w := deploy(t, brokers, testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east"}, BrokersIn: map[geo.Region]int{"us-east": 3}}), onlyOrders)
	connect := func() (conns []*nats.Conn) {
		for _, broker := range brokers {
			conns = append(conns, w.client(broker).Conn())
		}
		return conns
	}
	scripts := maps.Clone(consumerScripts)
	maps.DeleteFunc(scripts, func(name, _ string) bool { return !strings.HasPrefix(name, "priority-") })
	compareScripts(t, scripts, connect, nil, "ORDERS@us-east", "ORDERS")
}
