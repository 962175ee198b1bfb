//go:build slow

package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

func (w *deployment) awaitExpired(at geo.Region, name string, n uint64) {
	w.t.Helper()
	w.awaitGroupPart(at, name, func(p api.GroupPart) bool { return p.Expired == n })
}

func (w *deployment) awaitBacklog(at geo.Region, name string, n uint64) {
	w.t.Helper()
	w.awaitGroupPart(at, name, func(p api.GroupPart) bool { return p.Left == n && p.LeftUnknown == "" })
}

func (w *deployment) hasGroupProblem(at geo.Region, text string) bool {
	return slices.ContainsFunc(w.nodes[at].Backend().Local().Findings, func(t api.Problem) bool {
		return t.Kind == api.ProblemGroup && t.Grave && strings.Contains(t.Text, text)
	})
}

func (w *deployment) startGroup(at geo.Region, op api.CreateGroupRequest) {
	w.t.Helper()
	op.Scope = group.Once
	if err := w.createGroup(at, op); err != nil {
		w.t.Fatal(err)
	}
	w.awaitGroupPart(at, op.Name, func(p api.GroupPart) bool { return p.LeftUnknown == "" })
}

// forEachRegionKind runs test with us-east as one broker, three brokers, and a master with a slave.
// at is the node that leads ORDERS@us-east, and remote the node of eu-west.
func forEachRegionKind(t *testing.T, adjust func(*configs.Config), test func(t *testing.T, w *deployment, at, remote geo.Region)) {
	t.Run("single", func(t *testing.T) { test(t, newDeployment(t, adjust, threeRegions...), "us-east", "eu-west") })
	t.Run("cluster", func(t *testing.T) {
		w, brokers := newCluster(t, adjust)
		test(t, w, w.leader(brokers[0]), "eu-west")
	})
	t.Run("pair", func(t *testing.T) {
		w := newPairDeployment(t, adjust)
		master, slave := w.master()
		w.inSync(master, slave)
		test(t, w, master, "eu-west-1")
	})
}

func TestSlowRetentionLossIsReportedUntilAccepted(t *testing.T) {
	forEachRegionKind(t, func(c *configs.Config) { c.Logs[0].Retention = configs.Retention{MaxEntries: 100, Hard: true} }, func(t *testing.T, w *deployment, at, remote geo.Region) {
		for name, topic := range map[string]geo.Topic{"IDLE": "orders.>", "FILTERED": "orders.created.*", "UNRELATED": "orders.paid.*", "REMOTE": "orders.>"} {
			w.startGroup(at, api.CreateGroupRequest{Name: name, Topic: topic})
		}
		w.join(remote, "REMOTE", &work{done: map[string][]geo.Region{}})
		w.publishOrders(at, 100)
		w.awaitBacklog(at, "FILTERED", 100)
		w.awaitGroupPart(at, "REMOTE", func(p api.GroupPart) bool { return p.Floor >= 100 })
		w.publishOrders(at, 30)
		w.awaitExpired(remote, "IDLE", 30) // retention runs in the background
		w.startGroup(at, api.CreateGroupRequest{Name: "LATE", Topic: "orders.>"})
		w.awaitExpired(remote, "FILTERED", 30)
		w.awaitEvent(remote, "us-east", "at least 30 entries of ORDERS@us-east before group IDLE")
		if !w.hasGroupProblem(at, "accept-loss IDLE") {
			t.Error("the loss is not in the status")
		}
		if out, err := w.nodes[at].Backend().AcceptGroupLoss(t.Context(), api.AcceptGroupLossRequest{Name: "IDLE"}, func(api.Step) {}); err != nil || out.Entries != 30 {
			t.Fatalf("accept the loss: %+v, %v", out, err)
		}
		if w.hasGroupProblem(at, "accept-loss IDLE") {
			t.Error("the accepted loss is still in the status")
		}
		w.publishOrders(at, 5)
		w.awaitExpired(remote, "FILTERED", 35)
		for name, want := range map[string]uint64{"IDLE": 5, "LATE": 5, "UNRELATED": 0, "REMOTE": 0} {
			w.awaitExpired(remote, name, want)
		}
	})
}

func TestSlowRetentionLossExcludesDeletionsAndSurvivesRestarts(t *testing.T) {
	w := newDeployment(t, nil, "us-east")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "ALL", Topic: "orders.>"})
	w.startGroup("us-east", api.CreateGroupRequest{Name: "FILTERED", Topic: "orders.created.*"})
	w.publishOrders("us-east", 100)
	if _, err := w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: 21}, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	if _, err := w.delete(geo.Range{First: 21, Last: 25}, geo.Range{First: 41, Last: 45}); err != nil {
		t.Fatal(err)
	}
	w.awaitBacklog("us-east", "FILTERED", 70)
	w.nextMessage(w.client("us-east"), "ORDERS@us-east", "ALL") // expires in flight
	w.awaitGroupPart("us-east", "ALL", func(p api.GroupPart) bool { return p.Floor == 25 })
	for range 2 {
		w.restart(func(c *configs.Config) { c.Logs[0].Retention = configs.Retention{MaxEntries: 10, Hard: true} }, "us-east")
		w.awaitExpired("us-east", "ALL", 60)
		w.awaitGroupPart("us-east", "FILTERED", func(p api.GroupPart) bool { return p.Expired > 0 })
	}
}

func TestSlowDeadLetterRetryReachesOneGroup(t *testing.T) {
	forEachRegionKind(t, quickFailover, func(t *testing.T, w *deployment, at, remote geo.Region) {
		for _, name := range []string{"BILLING", "SHIPPING"} {
			w.startGroup(at, api.CreateGroupRequest{Name: name, Topic: "orders.>", MaxDeliver: 1, AckWait: 2 * time.Second})
		}
		awaitLetters := func(n int) {
			t.Helper()
			testkit.Await(t, startTimeout, func(ctx context.Context) error {
				letters, err := w.nodes[remote].Backend().DeadLetters(ctx, "BILLING", 10)
				if err == nil && (len(letters) != n || n > 0 && (letters[0].Subject != "orders.created.1" || letters[0].From != "ORDERS@us-east/1")) {
					err = fmt.Errorf("dead letters %+v, want %d", letters, n)
				}
				return err
			})
		}
		js := w.client(at)
		w.publishOrders(at, 1)
		// The message times out in the log, and then once more as a retry.
		for _, stream := range []string{"ORDERS@us-east", "ORDERS-DLQ@us-east"} {
			w.nextMessage(js, stream, "BILLING")
			awaitLetters(1)
			for _, dry := range []bool{true, false} {
				testkit.Await(t, startTimeout, func(ctx context.Context) error {
					for _, n := range w.nodes { // only the leader of the dead-letter log can do it
						if out, err := n.Backend().RetryDead(ctx, api.RetryDeadRequest{Name: "BILLING", Region: "us-east", DryRun: dry}, func(api.Step) {}); err == nil && out.Entries == 1 {
							return nil
						}
					}
					return fmt.Errorf("no node retried the dead letter (dry run: %t)", dry)
				})
			}
			awaitLetters(0)
		}
		for stream, want := range map[string]uint64{"ORDERS@us-east": 1, "ORDERS-DLQ@us-east": 0} {
			if c, err := js.Consumer(t.Context(), stream, "SHIPPING"); err != nil || c.CachedInfo().NumPending != want {
				t.Fatalf("the other group does not have %d messages in %s: %v", want, stream, err)
			}
		}
		w.holds(remote, "ORDERS-DLQ@us-east", 4)
		w.stop(at)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		got := make(chan client.Received, 10)
		err := client.Work(ctx, client.WorkConfig{URL: w.client(remote).Conn().ConnectedUrl(), Group: "BILLING"}, func(_ context.Context, r client.Received) error {
			if r.Offset == 4 {
				got <- r
				cancel()
			}
			return nil
		})
		if len(got) == 0 {
			t.Fatalf("the retry was not delivered after the failover: %v", err)
		}
		if r := <-got; r.Subject != "orders.created.1" || string(r.Body) != "x" {
			t.Errorf("the retry has subject %q and body %q", r.Subject, r.Body)
		}
	})
}

func TestSlowGroupBacklogIsUnknownWithoutCurrentData(t *testing.T) {
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>"})
	w.join("eu-west", "BILLING", &work{done: map[string][]geo.Region{}})
	w.awaitGroupPart("us-east", "BILLING", func(p api.GroupPart) bool { return p.Region == "eu-west" && p.LeftUnknown == "" })
	w.stop("us-east")
	w.awaitGroupPart("eu-west", "BILLING", func(p api.GroupPart) bool { return strings.Contains(p.LeftUnknown, "the replica in eu-west") })
	w.start("us-east")
	w.await("us-east")
	w.awaitGroupPart("us-east", "BILLING", func(p api.GroupPart) bool { return p.Region == "eu-west" && p.LeftUnknown == "" })
	w.stop("eu-west")
	w.awaitGroupPart("us-east", "BILLING", func(p api.GroupPart) bool { return p.LeftUnknown == "eu-west is unavailable" })
}

func TestSlowGroupLeavesARegionWhoseLinkIsPaused(t *testing.T) {
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>"})
	did := &work{done: map[string][]geo.Region{}}
	w.join("eu-west", "BILLING", did)
	w.awaitGroupPart("us-east", "BILLING", func(p api.GroupPart) bool { return p.Region == "eu-west" })
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(t.Context(), api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 3600, Anyway: true}, ignoreSteps))
	time.Sleep(3 * time.Second) // long enough for a handover, which must not happen while no other region has members
	if all, err := w.nodes["eu-west"].Backend().Groups(t.Context()); err != nil || !slices.ContainsFunc(all[0].Parts, func(p api.GroupPart) bool {
		return p.Log == "ORDERS@us-east" && p.Region == "eu-west" && slices.Contains(p.Members, "eu-west")
	}) {
		t.Errorf("the only region with members did not keep the work: %+v, %v", all, err)
	}
	w.join("ap-south", "BILLING", did)
	w.publishOrders("us-east", 10)
	w.awaitGroupPart("us-east", "BILLING", func(p api.GroupPart) bool { return p.Region == "ap-south" && did.count() == 10 })
}

func TestSlowGroupBacklogIsUnknownWithoutQuorum(t *testing.T) {
	w, brokers := newCluster(t)
	w.startGroup(brokers[0], api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>"})
	leader := w.leader(brokers[0])
	followers := slices.DeleteFunc(brokers, func(b geo.Region) bool { return b == leader })
	w.stop(followers[0])
	w.stop(leader)
	for _, at := range []geo.Region{followers[1], "eu-west"} {
		w.awaitGroupPart(at, "BILLING", func(p api.GroupPart) bool { return p.LeftUnknown != "" })
	}
}

func TestSlowStuckGroupIsReported(t *testing.T) {
	w := newDeployment(t, nil, "us-east")
	w.startGroup("us-east", api.CreateGroupRequest{Name: "ORDERED", Topic: "orders.>", Ordered: true, AckWait: time.Second})
	w.startGroup("us-east", api.CreateGroupRequest{Name: "LIMITED", Topic: "orders.>", MaxDeliver: 1, AckWait: time.Second})
	w.publishOrders("us-east", 1)
	js := w.client("us-east")
	w.setFree("us-east", 0) // closes the dead-letter log
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if _, err := js.Publish(ctx, "dead-letters.ORDERS.probe.x", nil); err == nil {
			return fmt.Errorf("the dead-letter log is still open")
		}
		return nil
	})
	w.nextMessage(js, "ORDERS@us-east", "LIMITED")
	var poison jetstream.Msg
	for range 4 {
		poison = w.nextMessage(js, "ORDERS@us-east", "ORDERED")
	}
	for name, cause := range map[string]string{"ORDERED": "members keep failing", "LIMITED": "cannot be stored"} {
		w.awaitGroupPart("us-east", name, func(p api.GroupPart) bool { return strings.Contains(p.Stuck, cause) && p.Left == 1 })
		if !w.hasGroupProblem("us-east", cause) {
			t.Errorf("the status does not report %s", name)
		}
	}
	w.setFree("us-east", 90)
	if err := poison.Ack(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ORDERED", "LIMITED"} {
		w.awaitEvent("us-east", "us-east", name+" is stuck")
		w.awaitEvent("us-east", "us-east", name+" is no longer stuck")
	}
	w.awaitDeadLetters("LIMITED", 1)
	if w.hasGroupProblem("us-east", "stuck") {
		t.Error("the status still reports a stuck group")
	}
}

// The log turns over several times between two checks, so offsets alone cannot tell the groups apart.
func TestSlowRetentionLossDistinguishesFastAndSlowMembers(t *testing.T) {
	forEachRegionKind(t, func(c *configs.Config) { c.Logs[0].Retention = configs.Retention{MaxEntries: 50, Hard: true} }, func(t *testing.T, w *deployment, at, _ geo.Region) {
		js, consumers := w.client(at), map[string]jetstream.Consumer{}
		for _, name := range []string{"FAST", "SLOW"} {
			w.startGroup(at, api.CreateGroupRequest{Name: name, Topic: "orders.>"})
			c, err := js.Consumer(t.Context(), "ORDERS@us-east", name)
			if err != nil {
				t.Fatal(err)
			}
			consumers[name] = c
		}
		const rounds = 300
		for range rounds {
			w.publishOrders(at, 10)
			for name, n := range map[string]int{"FAST": 10, "SLOW": 1} {
				batch, err := consumers[name].Fetch(n)
				if err != nil {
					t.Fatal(err)
				}
				for m := range batch.Messages() {
					if err := m.DoubleAck(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		const lost = rounds*9 - 49
		w.awaitGroupPart(at, "SLOW", func(p api.GroupPart) bool { return p.Expired > lost*9/10 && p.Expired <= lost })
		w.awaitExpired(at, "FAST", 0)
	})
}
