package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func enableView(c *configs.Config) { c.Logs[0].View = true }

// lose turns one entry into damage in the copies of some nodes.
func (w *deployment) lose(id geo.CommitLog, offset geo.Offset, nodes ...geo.Region) {
	w.t.Helper()
	w.damage(id, one(offset), nodes...)
}

// command runs geomq against a node.
func (w *deployment) command(at geo.Region, args ...string) (out string, code int) {
	return testkit.Run(w.t, append(args, "--admin", w.nodes[at].Admin())...)
}

var lossCommand = regexp.MustCompile(`record their loss[^:]*: geomq (log delete \S+ [0-9,-]+ --missing)`)

// awaitLossCommand waits until status reports waiting readers, and returns the arguments of the command that it names.
func (w *deployment) awaitLossCommand(at geo.Region) (args []string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		out, code := w.command(at, "status")
		found := lossCommand.FindStringSubmatch(out)
		if found == nil || code == 0 {
			return fmt.Errorf("status exits with %d:\n%s", code, out)
		}
		args = append(strings.Fields(found[1]), "--yes")
		return nil
	})
	return args
}

// recordLoss runs the command that status names.
func (w *deployment) recordLoss(at geo.Region) {
	w.t.Helper()
	args := w.awaitLossCommand(at)
	testkit.Await(w.t, startTimeout, func(context.Context) error { // a new log queries all regions first
		if out, code := w.command(at, args...); code == 0 {
			w.t.Fatalf("the loss was recorded without consent:\n%s", out)
		} else if !strings.Contains(out, "add --accept-loss damage") {
			return errors.New(out)
		}
		return nil
	})
	if out, code := w.command(at, append(args, "--accept-loss", "damage")...); code != 0 {
		w.t.Fatal(out)
	}
}

// The scheduler does not pass a missing message, and delivers it once it has been restored.
func TestSchedulerWaitsForMissingMessage(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		enableDelayed(c)
		c.Broker.OpenWait = time.Second
	}, "us-east", "eu-west")
	later := geo.CommitLog{Log: orders.Log.DelayedLog(), Queue: geo.SoleQueue, Origin: "us-east"}
	js := w.client("us-east")
	var positions []string
	for i := range 3 {
		positions = append(positions, w.schedule(js, fmt.Sprint(i), "Deliver-After", "8s"))
	}
	w.holds("eu-west", later.Stream(), 3)
	w.stop("eu-west")
	w.lose(later, 2, "us-east")
	w.stop("us-east")
	w.up("us-east")
	w.awaitLossCommand("us-east")
	w.up("eu-west")
	for i, position := range positions {
		w.awaitDelivered("us-east", strings.TrimPrefix(position, "ORDERS-LATER@"), fmt.Sprint(i))
	}
}

// An operator may run the command that status named after the entries have been restored, with or without their origin.
func TestLossCommandSparesRestoredEntries(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = time.Second }, "us-east", "eu-west")
	js := w.client("us-east")
	for range 3 {
		must.Get(js.Publish(t.Context(), "orders.created", nil))(t)
	}
	w.holds("eu-west", orders.Stream(), 3)
	w.stop("eu-west")
	w.lose(orders, 2, "us-east")
	w.stop("us-east")
	w.up("us-east")
	args := append(w.awaitLossCommand("us-east"), "--accept-loss", "damage")
	w.up("eu-west")
	w.holds("us-east", orders.Stream(), 3)
	run := func(at geo.Region) {
		testkit.Await(t, startTimeout, func(context.Context) error {
			if out, code := w.command(at, args...); code != 0 || !strings.Contains(out, "nothing is deleted") {
				return errors.New(out)
			}
			return nil
		})
		w.holds(at, orders.Stream(), 3)
	}
	run("us-east")
	w.stop("us-east")
	run("eu-west")
}

// restartWithView restarts nodes with a merged view, which then reads its logs from their start.
func (w *deployment) restartWithView(names ...geo.Region) {
	for _, name := range names {
		w.stop(name)
		enableView(w.cfgs[name])
	}
	w.start(names...)
	for _, name := range names {
		w.await(name)
	}
}

// The view does not pass a missing or corrupt entry, and has it once it has been restored.
func TestViewWaitsForDamagedEntry(t *testing.T) {
	t.Run("missing", func(t *testing.T) {
		viewWaitsForDamage(t, func(w *deployment) {
			w.lose(orders, 3, "us-east")
			w.stop("us-east")
		})
	})
	t.Run("corrupt", func(t *testing.T) {
		viewWaitsForDamage(t, func(w *deployment) {
			w.stop("us-east")
			storetest.Corrupt(t, w.cfgs["us-east"].Data, orders, 3)
		})
	})
}

// viewWaitsForDamage calls stopAndDamage, which damages the third of five entries.
func viewWaitsForDamage(t *testing.T, stopAndDamage func(*deployment)) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = time.Second }, "us-east", "eu-west")
	w.publish(w.client("us-east"), 5)
	w.holds("eu-west", orders.Stream(), 5)
	w.stop("eu-west")
	stopAndDamage(w)
	enableView(w.cfgs["us-east"])
	w.up("us-east")
	w.awaitLossCommand("us-east")
	if strings.HasSuffix(t.Name(), "missing") { // a corrupt chunk has all five
		w.readView("us-east", 2)
	}
	enableView(w.cfgs["eu-west"])
	w.up("eu-west")
	w.awaitViewCount([]geo.Region{"us-east"}, "orders.>", 5)
	for i, m := range w.readView("us-east", 5) {
		if want := fmt.Sprintf("message %d", i); string(m.Data()) != want {
			t.Errorf("the view has %q in place of %q", m.Data(), want)
		}
	}
}

// All holders lose an entry of a sealed block. After one command, their views and groups continue, and they verify and report no problem.
func TestOneCommandRecordsLoss(t *testing.T) {
	topologies := map[string]func(*testing.T) (w *deployment, writer geo.Region){
		"one broker": func(t *testing.T) (*deployment, geo.Region) { return newDeployment(t, nil, "us-east"), "us-east" },
		"multi-master": func(t *testing.T) (*deployment, geo.Region) {
			return newDeployment(t, nil, "us-east", "eu-west"), "us-east"
		},
		"master and slave": func(t *testing.T) (*deployment, geo.Region) {
			w := newPairDeployment(t)
			master, _ := w.master()
			return w, master
		},
		"cluster": func(t *testing.T) (*deployment, geo.Region) {
			w, brokers := newCluster(t)
			return w, brokers[0]
		},
	}
	for name, deploy := range topologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w, writer := deploy(t)
			nodes := slices.Sorted(maps.Keys(w.nodes))
			w.publishRange(writer, "orders.created.1", 1, geo.BlockSize+10)
			w.awaitSealed(nodes...)
			w.lose(orders, 700, nodes...)
			w.restartWithView(nodes...)
			if name == "master and slave" {
				writer, _ = w.master()
			}
			testkit.Await(t, startTimeout, func(context.Context) error {
				if out, code := w.command(writer, "group", "create", "BILLING", "--topic", "orders.>", "--yes"); code != 0 {
					return errors.New(out)
				}
				return nil
			})
			received := map[uint64]bool{}
			readers := []geo.Region{nodes[0]}
			w.awaitLossCommand(writer)
			w.awaitViewCount(readers, "orders.>", 699)
			w.consumeExactly(writer, received, 699)

			w.recordLoss(writer)
			w.awaitViewCount(readers, "orders.>", geo.BlockSize+9)
			w.consumeExactly(writer, received, geo.BlockSize+9)
			testkit.Await(t, startTimeout, func(context.Context) error {
				if out, _ := w.command(writer, "status"); strings.Contains(out, "\n! ") {
					return errors.New(out)
				}
				if out, code := w.command(writer, "verify"); code != 0 {
					return fmt.Errorf("verify exits with %d:\n%s", code, out)
				}
				return nil
			})
		})
	}
}

// consumeExactly acknowledges the messages of BILLING in us-east's log, until a fetch leaves received with n offsets.
func (w *deployment) consumeExactly(at geo.Region, received map[uint64]bool, n int) {
	w.t.Helper()
	js := w.client(at)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		consumer, err := js.Consumer(ctx, orders.Stream(), "BILLING")
		if err != nil {
			return err
		}
		batch, err := consumer.Fetch(2*geo.BlockSize, jetstream.FetchMaxWait(time.Second))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			if meta, err := m.Metadata(); err == nil && m.Ack() == nil {
				received[meta.Sequence.Stream] = true
			}
		}
		if len(received) != n {
			return fmt.Errorf("the group has received %d messages, not %d", len(received), n)
		}
		return nil
	})
}

// awaitSealed waits until nodes have the seal of the first block of us-east's log.
func (w *deployment) awaitSealed(nodes ...geo.Region) {
	w.t.Helper()
	for _, name := range nodes {
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			log, err := w.nodes[name].Broker().Lookup(ctx, orders)
			if err != nil {
				return err
			}
			if _, sealed, err := log.SealedTo(ctx); !sealed {
				return errors.Join(fmt.Errorf("%s has no seal", name), err)
			}
			return nil
		})
	}
}

// A replica that was down when the loss was recorded fetches the rest of the sealed block.
func TestNewReplicaPassesRecordedLoss(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishRange("us-east", "orders.created.1", 1, 2)
	testkit.Await(t, startTimeout, func(context.Context) error { // a new log queries all regions first
		_, err := w.delete(one(2))
		return err
	})
	w.stop("eu-west")
	w.publishRange("us-east", "orders.created.1", 3, geo.BlockSize+10)
	w.awaitSealed("us-east")
	w.lose(orders, 700, "us-east")
	w.recordLoss("us-east")
	w.up("eu-west")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(geo.BlockSize+10, 2, 700))
	w.awaitNoProblems("eu-west")
}

// The same command lets a replica's readers continue while its origin is unavailable.
func TestLossIsRecordedWithoutTheOrigin(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = time.Second }, "eu-west", "us-east")
	w.publish(w.client("us-east"), 5)
	w.holds("eu-west", orders.Stream(), 5)
	w.stop("us-east")
	w.lose(orders, 3, "eu-west")
	w.restartWithView("eu-west")
	w.awaitViewCount([]geo.Region{"eu-west"}, "orders.>", 2)
	w.recordLoss("eu-west")
	w.awaitViewCount([]geo.Region{"eu-west"}, "orders.>", 4)
	enableView(w.cfgs["us-east"])
	w.up("us-east")
	w.awaitDeletions("eu-west", 1)
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(5, 3))
}
