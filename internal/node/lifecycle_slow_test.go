//go:build slow

package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

func newRemovalDeployment(t *testing.T, regions ...geo.Region) *deployment {
	w := newDeployment(t, func(c *configs.Config) { quickFailover(c); enableDelayed(c) }, regions...)
	for _, region := range regions {
		w.awaitState(region, states.Up, region)
	}
	return w
}

var removeUsEast = api.RemoveRegionRequest{Region: "us-east", By: "us-east"}

func TestSlowRegionRemovalRefusesLossesUntilAccepted(t *testing.T) {
	t.Parallel()
	w := newRemovalDeployment(t, "us-east", "eu-west")
	js := w.client("us-east")
	w.createBilling("us-east")
	w.publishOrders("us-east", 1)
	w.rejectAll(js, "BILLING", 1)
	w.awaitDeadLetters("BILLING", 1)
	w.schedule(js, "reminder", "Deliver-After", "30m")
	w.bucket("conf", "us-east")
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "PRIVATE"}); err != nil {
		t.Fatal(err)
	}
	w.needsAcceptance("us-east", api.RebuildRegionRequest{Region: "us-east", SetAside: true, DryRun: true}, "client-streams")
	op := removeUsEast
	op.AcceptLoss = "dead-letters,delayed-messages,buckets,client-streams"
	w.needsAcceptance("us-east", removeUsEast, op.AcceptLoss)
	if now := w.nodes["us-east"].States().Of("us-east"); now.State != states.Up {
		t.Fatalf("after a refusal: %s", now)
	}
	w.mustExecute("us-east", op)
	for name := range strings.SplitSeq(op.AcceptLoss, ",") {
		w.awaitEvent("eu-west", "us-east", "region remove us-east with --accept-loss "+name)
	}
}

func TestSlowRegionRemovalDeliversMessagesThatAreDueSoon(t *testing.T) {
	t.Parallel()
	w := newRemovalDeployment(t, "us-east", "eu-west")
	w.schedule(w.client("us-east"), "reminder", "Deliver-After", "15s")
	w.mustExecute("us-east", removeUsEast)
	w.awaitDelivered("eu-west", "us-east/1", "reminder")
}

func TestSlowRegionRemovalChecksAgainAfterTheDrain(t *testing.T) {
	t.Parallel()
	w := newRemovalDeployment(t, "us-east", "eu-west")
	_, err := w.nodes["us-east"].Backend().RemoveRegion(t.Context(), removeUsEast, func(s api.Step) {
		if s.Name == "close the logs to producers" && s.State == api.StepPlanned {
			w.schedule(w.client("us-east"), "reminder", "Deliver-After", "30m")
		}
	})
	if err == nil || errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "--accept-loss delayed-messages. us-east stays drained") {
		t.Errorf("got %v, want a failure that names the loss and the drain", err)
	}
}

func TestSlowRegionRemovalSeesABacklogBeforeItIsCounted(t *testing.T) {
	t.Parallel()
	w := newRemovalDeployment(t, "us-east", "eu-west")
	w.createBilling("us-east")
	w.publishOrders("us-east", 1)
	op := removeUsEast
	op.DryRun = true
	if plan := fmt.Sprint(w.mustExecute("us-east", op).Steps); !strings.Contains(plan, "geomq group reset BILLING") {
		t.Errorf("the plan does not wait for the group: %s", plan)
	}
}

func TestSlowEveryNodeOfARegionKnowsItsDelayedMessages(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *deployment{
		"cluster":          func(t *testing.T) *deployment { w, _ := newCluster(t, enableDelayed); return w },
		"master and slave": func(t *testing.T) *deployment { return newPairDeployment(t, enableDelayed) },
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t)
			nodes := []geo.Region{"us-east-1", "us-east-2", "us-east-3"}
			if name != "cluster" {
				master, slave := w.master()
				nodes = []geo.Region{master, slave}
			}
			w.schedule(w.client(nodes[0]), "reminder", "Deliver-After", "30m")
			w.needsAcceptance(nodes[1], removeUsEast, "delayed-messages")
			w.reload(func(c *configs.Config) { c.Logs[0].Later = 0 }, nodes...)
			for _, node := range nodes {
				w.awaitConfigProblem(node, "would abandon delayed-messages: 1 in ORDERS-LATER@us-east")
			}
		})
	}
}

func TestSlowDefinitionsSurviveTheRegionThatIssuedThem(t *testing.T) {
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("lost=%t", lost), func(t *testing.T) {
			w := newRemovalDeployment(t, "us-east", "eu-west", "ap-south")
			w.createBilling("ap-south")
			w.bucket("conf", "ap-south")
			w.awaitEvent("us-east", "ap-south", "group BILLING consumes")
			w.mustExecute("us-east", api.DeleteGroupRequest{Name: "BILLING"})
			w.mustExecute("us-east", api.DeleteBucketRequest{Bucket: "conf"})
			if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "SHIPPING", Topic: "orders.>", Scope: group.Once}); err != nil {
				t.Fatal(err)
			}
			if lost {
				w.awaitEvent("ap-south", "us-east", "group SHIPPING consumes")
				w.stop("us-east")
				testkit.Await(t, startTimeout, func(context.Context) error {
					_, err := w.execute("eu-west", api.RemoveRegionRequest{Region: "us-east", By: "eu-west", Lost: true})
					return err
				})
			} else {
				w.mustExecute("us-east", removeUsEast)
				if _, err := w.execute("us-east", api.DeleteGroupRequest{Name: "SHIPPING"}); !errors.Is(err, api.ErrRefused) {
					t.Errorf("deleting a group in the removed region: %v", err)
				}
				w.stop("us-east")
			}
			w.stop("eu-west")
			if err := os.RemoveAll(w.cfgs["eu-west"].Data); err != nil {
				t.Fatal(err)
			}
			w.cfgs["eu-west"] = w.cfgs["eu-west"].WithRegions([]geo.Region{"eu-west", "ap-south"}, func(geo.LogName, geo.Region) bool { return false })
			w.cfgs["eu-west"].Gossip.Join = []string{w.cfgs["ap-south"].Listen.Gossip}
			w.start("eu-west")
			w.await("eu-west")
			w.awaitEvent("eu-west", "ap-south", "bucket conf is deleted")
			testkit.Await(t, startTimeout, func(ctx context.Context) error {
				groups, err := w.nodes["eu-west"].Backend().Groups(ctx)
				if buckets := w.nodes["eu-west"].Backend().Local().Buckets; len(groups) != 1 || groups[0].Name != "SHIPPING" || len(buckets) > 0 {
					return fmt.Errorf("I14: the new disk has the groups %+v and the buckets %+v", groups, buckets)
				}
				return err
			})
		})
	}
}

func TestSlowLogRemovalNamesTheLogsThatStay(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east")
	w.createBilling("us-east")
	w.publishOrders("us-east", 1)
	w.rejectAll(w.client("us-east"), "BILLING", 1)
	w.awaitDeadLetters("BILLING", 1)
	w.schedule(w.client("us-east"), "reminder", "Deliver-After", "30m")
	w.restart(func(c *configs.Config) { c.Logs = []configs.Log{payments} }, "us-east")
	plan := fmt.Sprint(w.mustExecute("us-east", api.RemoveLogRequest{Log: "ORDERS", Region: "us-east", LastCopy: true, DryRun: true}).Steps)
	if !strings.Contains(plan, "ORDERS-LATER stays") || !strings.Contains(plan, "ORDERS-DLQ stays") {
		t.Errorf("the plan: %s", plan)
	}
}

func TestSlowRegionRemovalWaitsForRetriedDeadLetters(t *testing.T) {
	t.Parallel()
	w := newRemovalDeployment(t, "us-east", "eu-west")
	js := w.client("us-east")
	w.createBilling("us-east")
	w.publishOrders("us-east", 1)
	w.rejectAll(js, "BILLING", 1)
	w.awaitDeadLetters("BILLING", 1)
	w.mustExecute("us-east", api.RetryDeadRequest{Name: "BILLING", Region: "us-east"})
	op := removeUsEast
	op.DryRun = true
	if plan := fmt.Sprint(w.mustExecute("us-east", op).Steps); !strings.Contains(plan, "ORDERS-DLQ@us-east left (to skip them: geomq group reset BILLING --log ORDERS-DLQ@us-east --to now)") {
		t.Errorf("the plan does not wait for the retry, or names no remedy that works without the origin: %s", plan)
	}
	if err := w.nextMessage(js, "ORDERS-DLQ@us-east", "BILLING").DoubleAck(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.mustExecute("us-east", removeUsEast)
}
