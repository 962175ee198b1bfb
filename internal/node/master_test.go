package node_test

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
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// newPairDeployment starts us-east with a master and a slave, and eu-west with one node as their witness. Its maps are
// keyed by node name.
func newPairDeployment(t *testing.T, changes ...func(*configs.Config)) *deployment {
	t.Helper()
	cfgs := eastAndWest(t, 2)
	for _, cfg := range cfgs {
		cfg.Listen.Gateway = testkit.FreePort(t)
		cfg.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, SlaveReads: true}, {Name: "BILLS", Topics: []geo.Topic{"bills.>"}}}
	}
	return deploy(t, []geo.Region{"eu-west-1", "us-east-1", "us-east-2"}, cfgs, changes...)
}

// master waits for us-east to have a master, and returns it and the slave.
func (w *deployment) master() (master, slave geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		for _, name := range []geo.Region{"us-east-1", "us-east-2"} {
			if master = w.nodes[name].Master(); master != "" {
				return nil
			}
		}
		return errors.New("us-east has no master")
	})
	if master == "us-east-1" {
		return master, "us-east-2"
	}
	return master, "us-east-1"
}

// After a clean shutdown of the master, the slave has all its messages and continues the log. The other region's link
// resumes automatically.
func TestSlaveTakesOverAfterCleanShutdown(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	if master != "us-east-1" && must.Timed() {
		t.Errorf("the preferred node us-east-1 missed the startup grace period, and %s became master", master)
	}
	at := w.nodes[slave].Backend() // redirects operations to the master
	_, drain := at.DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east", DryRun: true}, ignoreSteps)
	_, purge := at.Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", DryRun: true}, ignoreSteps)
	_, create := at.CreateGroup(t.Context(), api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", DryRun: true}, ignoreSteps)
	for _, err := range []error{drain, purge, create} {
		if !errors.Is(err, api.ErrElsewhere) {
			t.Errorf("a slave handled an operation: %v", err)
		}
	}
	_, js := dialGateway(t, w.cfgs[slave].Listen.Gateway)
	awaitAck(t, js, startTimeout)
	for i := range 98 {
		w.publishID(js, fmt.Sprint("first", i))
	}
	sent := w.publishID(js, "once")
	opErr := make(chan error, 1)
	go func() { opErr <- w.retryOperationDuringFailover(slave) }()
	w.stop(master)
	if err := <-opErr; err != nil {
		t.Errorf("an operation while the next master opens its logs: %v", err)
	}
	t.Logf("the first new ack took %s", awaitAck(t, js, 20*time.Second))
	if again := w.publishID(js, "once"); again != sent {
		t.Errorf("I2: a retry is stored at %d, though the slave had the message at %d", again, sent)
	}
	w.awaitEntries("eu-west-1", 101)
	w.start(master)
	w.await(master)
	w.awaitEntries(master, 101)
	if now, _ := w.master(); now != slave {
		t.Errorf("%s is master, though nothing happened to %s", now, slave)
	}
	w.wantOffsets(w.awaitEqual(slave, "eu-west-1"), w.awaitEqual(slave, master))
}

// While a stopping master waits for its slave to catch up, it rejects publishes and reports not ready, but still serves
// its logs to links.
func TestStoppingMasterReportsNotReady(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	js := w.client(master)
	awaitAck(t, js, startTimeout)
	w.stop(slave)
	w.publish(js, 10) // not replicated to the slave
	at, stopped := w.nodes[master].Backend(), make(chan struct{})
	go func() { defer close(stopped); w.stop(master) }()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if _, err := js.Publish(ctx, "orders.late", nil); err == nil {
			return errors.New("producers are still accepted")
		}
		return nil
	})
	ready, log := at.Ready(), w.log(master)
	select {
	case <-stopped:
		t.Fatal("the master did not wait for its slave")
	default:
	}
	if ready == nil || log.State == api.LogOpen {
		t.Errorf("producers are refused, and it reports that it is ready (%v) and that the log is %s", ready, log.State)
	}
	if own := log.Copies[0]; own.SlaveAckOffset != log.Last {
		t.Errorf("the master no longer serves its log, so a slave that connects now cannot catch up: %+v", own)
	}
	<-stopped
}

// While a slave is down, a purge (like retention) removes entries that it has not replicated. It copies the rest,
// reports the gap, and can become master.
func TestSlaveSkipsPurgedEntries(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	w.publish(w.client(master), 20)
	w.inSync(master, slave)
	w.stop(slave)
	w.publish(w.client(master), 100)
	if _, err := w.nodes[master].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: 111}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	w.publish(w.client(master), 10)
	w.start(slave)
	w.await(slave)
	w.inSync(master, slave)
	if same := w.awaitEqual(master, slave); len(same) != 20 {
		t.Errorf("the entries in both regions: %v", same)
	}
	w.failOverTo(slave, master)
	w.awaitEntries(slave, 20)
}

// inSync waits until the slave reports being in sync, and verifies that.
func (w *deployment) inSync(master, slave geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		for _, c := range w.log(slave).Copies {
			if c.Node != string(slave) || !c.InSync {
				continue
			}
			if has := w.log(master); c.SlaveAckOffset != has.Last || w.log(slave).Entries != has.Entries {
				return fmt.Errorf("%+v reports that it is in sync with %+v", w.log(slave), has)
			}
			return nil
		}
		return fmt.Errorf("the copy is %+v, findings %+v", w.log(slave), w.nodes[slave].Backend().Local().Findings)
	})
}

// retryOperationDuringFailover sends an operation to the next master until it succeeds. It returns the first refusal
// that does not advise waiting.
func (w *deployment) retryOperationDuringFailover(slave geo.Region) error {
	at := w.nodes[slave].Backend()
	for late := time.Now().Add(startTimeout); time.Now().Before(late); <-time.After(200 * time.Microsecond) {
		_, err := at.Purge(w.t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: 1, DryRun: true}, ignoreSteps)
		if err == nil || !errors.Is(err, api.ErrElsewhere) && !strings.Contains(err.Error(), "opens automatically") {
			return err
		}
	}
	return errors.New("the operation never succeeded")
}

// The master republishes the entries in a slave's ledger, whichever node gets the request, and the slave records it.
func TestMasterRepublishesSlaveLedger(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	_, slave := w.master()
	lost := entry.Entry{Offset: 7, Time: time.Now().UnixNano(), Subject: []byte("orders.lost"), Header: []byte("NATS/1.0\r\nNats-Msg-Id: K7\r\n\r\n"), Body: []byte("seven")}
	if err := w.nodes[slave].Keep(t.Context(), orders, lost); err != nil {
		t.Fatal(err)
	}
	for _, asked := range []geo.Region{"eu-west-1", slave} {
		c, err := apiclient.NewClient(w.nodes[asked].Admin())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		op := api.RepublishRequest{Region: "us-east", Node: string(slave), Log: orders.Stream()}
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			_, err := c.Do(ctx, op, nil)
			return err
		})
		page, err := c.Ledger(t.Context(), "us-east", api.LedgerQuery{Node: string(slave)})
		if err != nil || len(page.Records) != 1 || page.Node != string(slave) || page.Records[0].Again == nil {
			t.Fatalf("%s reports the slave's ledger as %+v, %v", asked, page, err)
		}
	}
	lost.Offset = 8 // the producer has retried it meanwhile
	if err := w.nodes[slave].Keep(t.Context(), orders, lost); err != nil {
		t.Fatal(err)
	}
	master, _ := w.master()
	op := api.RepublishRequest{Region: "us-east", Node: string(slave), Log: orders.Stream(), DryRun: true}
	if plan, err := w.nodes[master].Backend().Republish(t.Context(), op, ignoreSteps); err != nil || plan.Entries != 0 || !strings.Contains(plan.Text, "1 are already in the log") {
		t.Errorf("entries already in the log: %v, %+v", err, plan)
	}
	op.DryRun = false
	if done, err := w.nodes[master].Backend().Republish(t.Context(), op, ignoreSteps); err != nil || len(done.Again) != 1 || !done.Again[0].Duplicate {
		t.Errorf("entries already in the log: %v, %+v", err, done)
	}
	w.awaitEntries("eu-west-1", 1)
	js := w.client("eu-west-1")
	s, err := js.Stream(t.Context(), "ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	if m, err := s.GetMsg(t.Context(), s.CachedInfo().State.LastSeq); err != nil || string(m.Data) != "seven" || s.CachedInfo().State.Msgs != 1 {
		t.Errorf("%v: %+v", err, m)
	}
}

// awaitEntries waits until a node holds at least want entries of us-east's log.
func (w *deployment) awaitEntries(node geo.Region, want uint64) {
	w.t.Helper()
	js := w.client(node)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		s, err := js.Stream(ctx, "ORDERS@us-east")
		if err != nil {
			return err
		}
		if got := s.CachedInfo().State; got.Msgs < want { // unacknowledged messages may be stored too
			return fmt.Errorf("%s holds %d entries, %d were acknowledged; links: %+v", node, got.Msgs, want, w.nodes[node].Links())
		}
		return nil
	})
}

// A group resumes at its position on the next master, both on a node that never served it and on one with a stale
// consumer.
func TestGroupResumesOnNextMaster(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	did := &work{done: map[string][]geo.Region{}}
	if err := w.createGroup(master, api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	const n, open = 200, 10
	for round := 1; round <= 3; round++ {
		leave := w.join(master, "BILLING", did)
		w.publishOrders(master, n)
		want := round*n + (round-1)*open
		testkit.Await(t, startTimeout, func(context.Context) error {
			if did.count() < want {
				return fmt.Errorf("%d of %d are done in round %d", did.count(), want, round)
			}
			return nil
		})
		leave()
		w.publishOrders(master, open) // fetched by a member that never acknowledges them
		if c, err := w.client(master).Consumer(t.Context(), "ORDERS@us-east", "BILLING"); err != nil {
			t.Fatal(err)
		} else if _, err := c.Fetch(open); err != nil {
			t.Fatal(err)
		}
		if round == 3 {
			break
		}
		committed := w.committed(master)
		testkit.Await(t, startTimeout, func(context.Context) error {
			if knows := w.committed(slave); knows < committed || committed == 0 {
				return fmt.Errorf("%s has the position %d, and %s has %d", slave, knows, master, committed)
			}
			return nil
		})
		w.stop(master)
		master, slave = slave, master
		testkit.Await(t, startTimeout, func(context.Context) error {
			if now := w.nodes[master].Master(); now != master {
				return fmt.Errorf("%s is master", now)
			}
			return nil
		})
		w.start(slave)
		w.await(master)
		w.await(slave)
	}
	for key, at := range did.done {
		if len(at) != 1 {
			t.Errorf("%s was processed at %v", key, at)
		}
	}
}

// A dead-letter log that is created under the second master survives the next master change.
func TestDeadLettersSurviveMasterChange(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	slave, master := w.master()
	w.failOverTo(master, slave)
	w.start(slave)
	w.await(slave)
	if err := w.createGroup(master, api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1, AckWait: time.Second}); err != nil {
		t.Fatal(err)
	}
	w.abandonMessage(master, 1, master, slave, "eu-west-1")
	testkit.Await(t, startTimeout, func(ctx context.Context) error { // otherwise the next master may redeliver the message
		log, err := w.client(master).Stream(ctx, "ORDERS@us-east")
		if err == nil && uint64(w.committed(slave)) < log.CachedInfo().State.LastSeq {
			err = errors.New("the slave is missing the group's position")
		}
		return err
	})
	w.failOverTo(slave, master)
	w.abandonMessage(slave, 2, slave, "eu-west-1")
}

// failOverTo stops the master and waits until the slave has replaced it.
func (w *deployment) failOverTo(slave, master geo.Region) {
	w.t.Helper()
	w.stop(master)
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if now := w.nodes[slave].Master(); now != slave {
			return fmt.Errorf("%s is master", now)
		}
		return nil
	})
}

// abandonMessage fetches a new message without acknowledging it, and waits until the nodes list the given number of
// dead letters.
func (w *deployment) abandonMessage(master geo.Region, letters int, nodes ...geo.Region) {
	w.t.Helper()
	w.publishOrders(master, 1)
	js := w.client(master)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		c, err := js.Consumer(ctx, "ORDERS@us-east", "BILLING")
		if err != nil {
			return err
		}
		if i := c.CachedInfo(); i.NumPending == 0 && !i.Paused && i.Delivered.Consumer > 0 {
			return nil // its only delivery came after the fetch had timed out
		}
		_, err = c.Next(jetstream.FetchMaxWait(2 * time.Second))
		return err
	})
	for _, node := range nodes {
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			found, err := w.nodes[node].Backend().DeadLetters(ctx, "BILLING", 10)
			if err != nil || len(found) != letters {
				return fmt.Errorf("%s, with %s as master, reports %+v, %v; its links: %+v", node, master, found, err, w.nodes[node].Links())
			}
			return nil
		})
	}
}

// committed returns the group's committed offset in us-east's log, as known to a node.
func (w *deployment) committed(node geo.Region) geo.Offset {
	all, _ := w.nodes[node].Backend().Groups(w.t.Context())
	for _, g := range all {
		for _, part := range g.Parts {
			if part.Log == "ORDERS@us-east" {
				return part.Floor
			}
		}
	}
	return 0
}

// A slave serves reads of logs with slave_reads and identifies itself. Other logs are read from the current master.
func TestSlaveReads(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	js := w.client(master)
	for _, subject := range []string{"orders.created", "bills.sent"} {
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			_, err := js.Publish(ctx, subject, []byte(subject))
			return err
		})
	}
	w.awaitEntries(slave, 1)
	read := func(stream string) (servedBy string, err error) {
		js := w.client(slave)
		s, err := js.Stream(t.Context(), stream)
		if err != nil {
			return "", err
		}
		c, err := js.OrderedConsumer(t.Context(), stream, jetstream.OrderedConsumerConfig{})
		if err != nil {
			return "", err
		}
		_, err = c.Next(jetstream.FetchMaxWait(5 * time.Second))
		return s.CachedInfo().Config.Metadata["geomq.served_by"], err
	}
	if by, err := read("ORDERS@us-east"); err != nil || by != "slave "+string(slave) {
		t.Errorf("the slave's copy is served by %q: %v", by, err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		if _, err := read("BILLS@us-east"); err == nil || !strings.Contains(err.Error(), "slave_reads") {
			return fmt.Errorf("a log that is read at its master only: %v", err) // the copy may not be there yet
		}
		return nil
	})
	w.stop(master)
	for _, stream := range []string{"ORDERS@us-east", "BILLS@us-east"} {
		testkit.Await(t, startTimeout, func(context.Context) error {
			by, err := read(stream)
			if err == nil && by != "" {
				err = fmt.Errorf("%s is served by %q", stream, by)
			}
			return err
		})
	}
}

func TestSlaveListsTheMembersOfAllRegions(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	if err := w.createGroup(master, api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	did := &work{done: map[string][]geo.Region{}}
	defer w.join(master, "BILLING", did)()
	defer w.join("eu-west-1", "BILLING", did)()
	for _, asked := range []geo.Region{master, slave} {
		client := must.Get(apiclient.NewClient(w.nodes[asked].Admin()))(t)
		defer client.Close()
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			groups, err := client.Groups(ctx)
			if err != nil {
				return err
			}
			hasBoth := func(p api.GroupPart) bool { return slices.Equal(p.Members, []geo.Region{"eu-west", "us-east"}) }
			if len(groups) != 1 || !slices.ContainsFunc(groups[0].Parts, hasBoth) {
				return fmt.Errorf("%s lists %+v", asked, groups)
			}
			return nil
		})
	}
}
