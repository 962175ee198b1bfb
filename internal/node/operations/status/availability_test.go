package status

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/node/service"
	"geomq/internal/node/service/diskstall"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/mirror"
)

// promotedNode is a slave until electedAt, and then a master that never opens its log.
type promotedNode struct {
	logs.Role
	logs.Set
	Placement
	electedAt time.Time
	log       *Log
}

func (n promotedNode) Unready() error {
	if time.Now().Before(n.electedAt) {
		return errors.New("it is a slave")
	}
	return nil
}

func (n promotedNode) CheckLeader() error                               { return n.Unready() }
func (n promotedNode) StatusLogs() []*Log                               { return []*Log{n.log} }
func (promotedNode) HasStandbys() bool                                  { return true }
func (promotedNode) Logs() []*logs.Log                                  { return nil }
func (promotedNode) Stalls([]*logs.Log) []error                         { return nil }
func (promotedNode) SharesStreams() bool                                { return false }
func (promotedNode) Drained() time.Time                                 { return time.Time{} }
func (promotedNode) Now() (table states.Table, changed <-chan struct{}) { return table, nil }

func TestRecoveryGraceBeginsWithTheElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &logs.Log{ID: geo.ControlLog("us-east"), Region: "us-east", Link: &mirror.Link{}}
		node := promotedNode{electedAt: time.Now().Add(time.Minute), log: &Log{Log: log}}
		c := New(Deps{Workers: node, Placement: node, Decisions: node, Balancer: node, Shared: &service.Shared{
			Broker:     &broker.Broker{},
			Config:     &configs.Config{Region: "us-east"},
			Configured: logs.Configured{Logs: func() []configs.Log { return nil }},
			Gossip:     &peers.Gossip{Members: &gossip.Members{}},
			Gate:       &logs.Gate{},
			Stall:      &diskstall.Detector{},
			Role:       node,
		}})
		go c.Availability.Run(t.Context())

		time.Sleep(time.Until(node.electedAt) + recoveryGrace - 2*sampleInterval)
		if c.Availability.Refused() != nil {
			t.Error("the new master assesses its logs during the grace period")
		}
		time.Sleep(4 * sampleInterval)
		if c.Availability.Refused() == nil {
			t.Error("the new master does not assess its logs after the grace period")
		}
	})
}
