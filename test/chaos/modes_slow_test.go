//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// On three brokers, one log has three copies, one has a single copy, and one spreads its queues. The status shows
// masters and slaves. When the single copy's broker dies, only the data that it alone stores is unavailable.
func TestSlowMixedReplicationModes(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{
		Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) {
			log := func(name, topic string, mode configs.Mode, queues int) configs.Log {
				l := configs.Log{Name: geo.LogName(name), Topics: []geo.Topic{geo.Topic(topic)}, Mode: mode, Queues: queues}
				if queues > 1 {
					l.Key.Token = 2
				}
				return l
			}
			c.Logs = []configs.Log{
				log("PAYMENTS", "payments.>", configs.ModeSync, 1),
				log("METRICS", "metrics.>", configs.ModeSingle, 1),
				log("CLICKS", "clicks.>", configs.ModeMultiMaster, 3),
			}
		},
	})
	nodes := r.Nodes("us-east")
	js := connect(t, r.All()[0])
	publish := func(ctx context.Context, subject string) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := js.Publish(ctx, subject, []byte("x"), jetstream.WithRetryAttempts(0))
		return err
	}
	for _, subject := range []string{"payments.a", "metrics.a", "clicks.a"} {
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return publish(ctx, subject) })
	}

	var alone string
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		s, err := nodeAt(t, r, nodes[0]).Status(ctx, api.ScopeAll)
		if err == nil {
			alone, err = checkModes(s.Logs)
		}
		return err
	})
	out, _ := testkit.Run(t, "status", "--admin", r.admin(nodes[0]))
	for _, title := range []string{"QUEUE", "MASTER", "SLAVES", "TERM", "CLICKS-2@us-east"} {
		if !strings.Contains(out, title) {
			t.Errorf("geomq status has no %s:\n%s", title, out)
		}
	}

	js = connect(t, r.site(t, nodes[(slices.Index(nodes, alone)+1)%len(nodes)]).Region)
	r.Kill(t, alone)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return publish(ctx, "payments.b") })
	if err := publish(t.Context(), "metrics.b"); err == nil {
		t.Error("a log with one copy accepts messages without the broker that has it")
	}
	r.Restart(t, alone)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return publish(ctx, "metrics.c") })
}

// checkModes checks the placement of the logs of TestSlowMixedReplicationModes, and returns the broker that stores
// METRICS.
func checkModes(logs []api.Log) (alone string, err error) {
	spread := map[string]bool{}
	for _, l := range logs {
		if l.Control() {
			continue
		}
		want := 1
		if l.Log == "PAYMENTS" {
			want = 3
		}
		if len(l.Copies) != want || !l.Copies[0].Master || (l.Term > 0) != (want > 1) {
			return "", fmt.Errorf("%s has other copies than %d, or another term: %+v", l.Stream, want, l)
		}
		for _, c := range l.Copies[1:] {
			if c.Master || !c.InSync || c.SlaveAckOffset != l.Last {
				return "", fmt.Errorf("a slave of %s is behind: %+v", l.Stream, c)
			}
		}
		switch l.Log {
		case "METRICS":
			alone = l.Copies[0].Node
		case "CLICKS":
			spread[l.Copies[0].Node] = true
		}
	}
	if alone == "" || len(spread) != 3 {
		return "", errors.Join(fmt.Errorf("METRICS is at %q, CLICKS at %v", alone, spread))
	}
	return alone, nil
}
