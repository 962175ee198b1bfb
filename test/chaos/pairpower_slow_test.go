//go:build slow

package chaos

import (
	"math/rand/v2"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// powerCut cuts the power of the given nodes of us-east at once.
func (p *pair) powerCut(rng *rand.Rand, flush configs.Flush, names ...string) {
	p.t.Helper()
	at := time.Now()
	for _, name := range names {
		p.nodes[name].process.Kill()
	}
	for _, name := range names {
		p.nodes[name].losePower(p.t, rng, at)
		if flush != configs.FlushSync {
			p.RecordDiskLoss(p.Origin, at.Add(-2*maxRollback)) // acknowledgements are recorded under the origin's name
			p.lossAllowed = true
		}
	}
}

// Masters lose power under load one after another, and then both nodes at once. No other region has the log. With
// flush: sync, every acknowledged message is in the log or a ledger.
func TestSlowMastersLosePower(t *testing.T) {
	for _, flush := range []configs.Flush{configs.FlushSync, configs.FlushAsync} {
		t.Run(string(flush), func(t *testing.T) {
			seed := testkit.Seed(t)
			rng := rand.New(rand.NewPCG(seed, 0))
			p := preparePair(t, true, func(c *configs.Config) { c.Logs[0].Flush = flush })
			for _, name := range pairNodes[:2] {
				p.nodes[name].record(t)
			}
			for _, name := range pairNodes {
				p.launch(name)
			}
			for round := range 4 {
				master, slave := p.master()
				p.connectVia(slave)
				p.publishFor(2*time.Second + time.Duration(rng.Int64N(int64(time.Second))))
				cut := []string{master}
				if round == 3 {
					cut = pairNodes[:2]
				}
				p.powerCut(rng, flush, cut...)
				if round == 3 {
					p.launch(slave)
				}
				t.Logf("%v lost power, the first new acknowledgement took %s", cut, p.publishFor(2*maxFailoverTime))
				p.launch(master)
				p.publishFor(time.Second)
			}
			p.publishFor(maxFailoverTime)
			p.checkConverged()
		})
	}
}
