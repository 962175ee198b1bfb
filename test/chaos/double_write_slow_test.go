//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// startIsolatedPair starts a pair whose messages no other region replicates.
func startIsolatedPair(t *testing.T, mode configs.Mode) *pair {
	return startPairWith(t, true, func(c *configs.Config) {
		c.Logs[0].Mode = mode
		votesOnly(c)
	})
}

// awaitAlone waits until a master's status says that it is alone, or that it is not.
func (p *pair) awaitAlone(master string, want bool) {
	p.t.Helper()
	testkit.Await(p.t, time.Minute, func(ctx context.Context) error {
		if err := p.ready(ctx, master); err != nil {
			return err
		}
		status, err := p.admin(master).Status(ctx, api.ScopeAll)
		if err != nil {
			return err
		}
		reported := slices.ContainsFunc(status.Findings, func(f api.Problem) bool { return f.Kind == api.ProblemAlone })
		shown := slices.ContainsFunc(status.Logs, func(l api.Log) bool {
			return slices.ContainsFunc(l.Copies, func(c api.Copy) bool { return c.Alone })
		})
		if reported != want || shown != want {
			return fmt.Errorf("the master's copy is shown as alone: %t; its problems are %+v\n%s", shown, status.Findings, p.recentOutput())
		}
		return nil
	})
}

// destroy kills the master and removes its disk. It returns the checker's verdict once the slave has taken over.
func (c *publishers) destroy(master, slave string) (Takeover, LossSummary, error) {
	c.t.Helper()
	c.nodes[master].process.Kill()
	must.NoError(c.t, os.RemoveAll(c.nodes[master].data))
	c.RecordDiskLoss(c.Origin, time.Time{})
	c.heal()
	c.awaitProgress(slave)
	c.stop()

	// The events of the takeover precede that of the log's new epoch.
	var takeover Takeover
	testkit.Await(c.t, time.Minute, func(context.Context) error {
		events, _ := testkit.Run(c.t, "events", "--admin", c.nodes[slave].Admin)
		takeover.Alone = strings.Contains(events, slave+" became master of us-east while the voters had on record")
		epoch := must.Get(c.ReadCopy(c.t.Context(), c.nodes[slave].Region, stream("us-east")))(c.t).Epochs.Latest()
		if !strings.Contains(events, fmt.Sprintf("%s continues in epoch %d ", stream("us-east"), epoch.Number)) {
			return errors.New("the new epoch has no event:\n" + events)
		}
		return nil
	})
	status, _ := testkit.Run(c.t, "status", "--admin", c.nodes[slave].Admin)
	takeover.LossReported = strings.Contains(strings.Join(strings.Fields(status), " "), possibleLoss)

	held := must.Get(c.ReadCopy(c.t.Context(), c.nodes[slave].Region, stream("us-east")))(c.t)
	summary, err := c.Evaluate([]LogCopy{held}, CheckOptions{Takeover: &takeover})
	c.t.Logf("%d acknowledged, %d lost, %+v", summary.Acked, summary.Lost.Len(), takeover)
	return takeover, summary, err
}

// The master is cut off from its slave and the witness, so it cannot record that it is alone. It is destroyed once it has lost its lease.
func TestSlowDoubleWriteLosesNothingWithTheMaster(t *testing.T) {
	for _, mode := range []configs.Mode{configs.ModeSync, configs.ModeAsync} {
		t.Run(string(mode), func(t *testing.T) {
			t.Parallel()
			p := startIsolatedPair(t, mode)
			master, slave := p.master()
			c := p.startPublishers()
			c.awaitProgress(master)
			p.awaitAlone(master, false)
			p.partition(master, true)
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				if p.ready(ctx, master) == nil {
					return errors.New("the master still has its lease")
				}
				return nil
			})
			_, _, err := c.destroy(master, slave)
			if mode == configs.ModeSync && err != nil {
				t.Fatalf("%v\n%s", err, p.recentOutput())
			}
			if mode == configs.ModeAsync && (err == nil || !strings.Contains(err.Error(), "no period alone was recorded")) {
				t.Fatalf("the checker does not notice that the master has not waited for its slave: %v", err)
			}
		})
	}
}

func TestSlowSlaveReportsLossOnlyAfterPeriodAlone(t *testing.T) {
	for name, returns := range map[string]bool{"destroyed while alone": false, "destroyed after the slave has caught up": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startIsolatedPair(t, configs.ModeSync)
			master, slave := p.master()
			p.awaitAlone(master, false)
			c := p.startPublishers()
			p.partition(master, false)
			p.awaitAlone(master, true)
			c.awaitProgress(master)
			if returns {
				p.heal()
				p.awaitAlone(master, false)
			}
			takeover, summary, err := c.destroy(master, slave)
			if err != nil {
				t.Fatalf("%v\n%s", err, p.recentOutput())
			}
			if lost := summary.Lost.Len() > 0; lost == returns || takeover.Alone == returns {
				t.Errorf("%d messages are lost, and the takeover is %+v\n%s", summary.Lost.Len(), takeover, p.recentOutput())
			}
		})
	}
}
