//go:build slow && load

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

const manyLogs = 40

func startManyLogs(t *testing.T, powerCuts bool) *Regions {
	return StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3}, PowerCuts: powerCuts,
		Configure: func(c *configs.Config) {
			for i := 1; i < manyLogs; i++ {
				log := c.Logs[0]
				log.Name = geo.LogName(fmt.Sprint("LOG", i))
				log.Topics = []geo.Topic{geo.Topic(fmt.Sprintf("log%d.>", i))}
				c.Logs = append(c.Logs, log)
			}
		},
	})
}

func TestSlowManyLogsStartWithoutErrorsAndAreNotPolled(t *testing.T) {
	r := startManyLogs(t, false)
	verified(t, r)
	for _, node := range r.Nodes("us-east") {
		for line := range strings.Lines(r.Output(t, node)) {
			if strings.Contains(line, "level=ERROR") {
				t.Errorf("%s: %s", node, line)
			}
		}
	}
	js := connect(t, r.sites[0].Region)
	requests := func() uint64 {
		account, err := js.AccountInfo(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return account.API.Total
	}
	const period = 5 * time.Second
	testkit.Await(t, convergeTimeout, func(context.Context) error {
		before := requests()
		time.Sleep(period)
		if n := requests() - before; n >= manyLogs {
			return fmt.Errorf("an idle cluster has sent %d JetStream requests in %s", n, period)
		}
		return nil
	})
}

func TestSlowManyLogsOpenAfterAPowerCut(t *testing.T) {
	r := startManyLogs(t, true)
	verified(t, r)
	brokers := r.Nodes("us-east")
	r.PowerCut(t, rand.New(rand.NewPCG(testkit.Seed(t), 0)), brokers...)
	began := time.Now()
	for _, node := range brokers {
		r.Launch(t, node)
	}
	testkit.Await(t, 2*time.Minute, func(context.Context) error {
		if out, code := testkit.Run(t, "status", "--admin", r.admin("eu-west")); code != 0 {
			acceptReportedLoss(t, out, r.admin("eu-west"))
			return fmt.Errorf("status: %s", out)
		}
		return nil
	})
	t.Logf("the cluster was healthy after %s", time.Since(began).Round(time.Second))
	verified(t, r)
}
