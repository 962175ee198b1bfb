package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

type fakeGroup struct {
	leader    string
	active    time.Time // the leader's last Raft message
	campaigns []time.Time
}

func (g *fakeGroup) Leaderless() bool      { return g.leader == "" }
func (g *fakeGroup) GroupLeader() string   { return g.leader }
func (g *fakeGroup) Peers() []*server.Peer { return []*server.Peer{{ID: g.leader, Last: g.active}} }
func (g *fakeGroup) Term() uint64          { return uint64(len(g.campaigns)) }
func (g *fakeGroup) Campaign() error {
	g.leader, g.campaigns = "", append(g.campaigns, time.Now())
	return nil
}

// Broker b leads the group, and sends its last report at the start. Nobody wins the elections.
func TestDetectorStartsElections(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		b                peerState
		pause, late      time.Duration // of this process: once, and on every tick
		raftTraffic      bool
		alone, electing  bool
		first            time.Duration // when the first election starts
		electionsIn3Secs int
	}{
		"killed":                      {b: peerState{disconnected: true}, first: 450 * ms, electionsIn3Secs: 4},
		"frozen":                      {first: 1050 * ms, electionsIn3Secs: 3},
		"reports are queued":          {raftTraffic: true},
		"this process was paused":     {pause: 1500 * ms, first: 2550 * ms, electionsIn3Secs: 1},
		"this process is starved":     {late: 300 * ms},
		"the leader is starved":       {b: peerState{delay: 300 * ms}},
		"killed while starved":        {b: peerState{disconnected: true}, late: 300 * ms, first: 450 * ms, electionsIn3Secs: 2},
		"no quorum for a retry":       {alone: true, first: 1050 * ms, electionsIn3Secs: 1},
		"leaderless for other causes": {electing: true, first: 1200 * ms, electionsIn3Secs: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			var d detector
			began, g := time.Now(), &fakeGroup{leader: "b"}
			if c.b.reported = began; c.electing {
				g.leader = ""
			}
			time.Sleep(c.pause)
			d.observe(c.pause)
			for time.Since(began) < 3*time.Second {
				time.Sleep(ReportInterval + c.late)
				d.observe(c.late)
				peers := map[string]peerState{"b": c.b, "c": {reported: time.Now()}}
				if c.alone {
					peers["c"] = c.b
				}
				if c.raftTraffic {
					g.active = time.Now()
				}
				if settled := d.check([]raftGroup{g}, peers); settled == g.Leaderless() {
					t.Errorf("%s: settled is %t with the leader %q", name, settled, g.leader)
				}
			}
			if len(g.campaigns) != c.electionsIn3Secs || len(g.campaigns) > 0 && g.campaigns[0].Sub(began) != c.first {
				t.Errorf("%s: elections at %v, want %d from %s on", name, g.campaigns, c.electionsIn3Secs, c.first)
			}
		})
	}
}
