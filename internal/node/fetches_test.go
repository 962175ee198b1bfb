package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// fetcher is a plain client that fetches for a group.
type fetcher struct {
	t    testing.TB
	conn *nats.Conn
}

// newFetcher waits until the region's node serves fetches.
func (w *deployment) newFetcher(region geo.Region) fetcher {
	w.t.Helper()
	b := fetcher{w.t, w.client(region).Conn()}
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		_, err := b.conn.Request(group.FetchSubject("NOBODY"), nil, time.Second)
		return err
	})
	return b
}

func (b fetcher) fetchRequest(name, request string) *nats.Subscription {
	b.t.Helper()
	inbox, err := b.conn.SubscribeSync(b.conn.NewInbox())
	if err == nil {
		err = b.conn.PublishRequest(group.FetchSubject(name), inbox.Subject, []byte(request))
	}
	if err != nil {
		b.t.Fatal(err)
	}
	return inbox
}

// receive returns the delivered messages and the final reply.
func (b fetcher) receive(inbox *nats.Subscription) (entries []*nats.Msg, reply group.Fetched) {
	b.t.Helper()
	for {
		m, err := inbox.NextMsg(testkit.RequestTimeout)
		if err != nil {
			b.t.Fatal(err)
		}
		if m.Reply == "" {
			if err := json.Unmarshal(m.Data, &reply); err != nil {
				b.t.Fatalf("%s: %v", m.Data, err)
			}
			return entries, reply
		}
		entries = append(entries, m)
	}
}

// receiveAndAck is like receive, but also acknowledges the messages.
func (b fetcher) receiveAndAck(inbox *nats.Subscription) (got []string, reply group.Fetched) {
	b.t.Helper()
	entries, reply := b.receive(inbox)
	for _, m := range entries {
		got = append(got, m.Subject+" "+string(m.Data))
		if _, err := b.conn.Request(m.Reply, nil, testkit.RequestTimeout); err != nil {
			b.t.Fatal(err)
		}
	}
	return got, reply
}

func (b fetcher) publish(totals ...int) {
	b.t.Helper()
	for _, total := range totals {
		m := &nats.Msg{Subject: fmt.Sprintf("orders.created.%d", total), Data: []byte("x"), Header: nats.Header{"total": {fmt.Sprint(total)}}}
		if _, err := b.conn.RequestMsg(m, testkit.RequestTimeout); err != nil {
			b.t.Fatal(err)
		}
	}
}

// A plain client fetches with a filter. Messages that do not match count as acknowledged.
func TestFetchWithFilter(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	b := w.newFetcher("us-east")
	b.publish(1, 9, 2, 8, 3)
	got, reply := b.receiveAndAck(b.fetchRequest("BILLING", `{"batch":10,"filter":"total > 5"}`))
	if want := []string{"orders.created.9 x", "orders.created.8 x"}; !slices.Equal(got, want) || reply != (group.Fetched{Entries: 2, Passed: 3}) {
		t.Errorf("of five messages got %q, %+v", got, reply)
	}
	w.awaitPart("us-east", "ORDERS@us-east", func(p api.GroupPart) bool { return p.Floor == 5 })

	waits := b.fetchRequest("BILLING", `{"batch":10,"filter":"total > 5","expires":"20s"}`)
	b.publish(4, 7)
	if got, reply = b.receiveAndAck(waits); !slices.Equal(got, []string{"orders.created.7 x"}) {
		t.Errorf("a waiting request got %q, %+v", got, reply)
	}

	gone := b.fetchRequest("BILLING", `{"expires":"20s"}`)
	if err := gone.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	b.publish(6)
	if got, reply = b.receiveAndAck(b.fetchRequest("BILLING", `{"expires":"20s"}`)); !slices.Equal(got, []string{"orders.created.6 x"}) {
		t.Errorf("after an abandoned request got %q, %+v", got, reply)
	}
	if got, reply = b.receiveAndAck(b.fetchRequest("BILLING", `{"expires":"0s"}`)); len(got) > 0 || reply != (group.Fetched{}) {
		t.Errorf("with an empty backlog got %q, %+v", got, reply)
	}

	for _, c := range [][3]string{
		{"BILLING", `{"filter":"total >"}`, "invalid filter at character 8"}, {"BILLING", `{"btch":1}`, "unknown field"},
		{"NOBODY", "{}", "there is no group NOBODY"},
	} {
		if got, reply = b.receiveAndAck(b.fetchRequest(c[0], c[1])); len(got) > 0 || !strings.Contains(reply.Error, c[2]) {
			t.Errorf("%s for %s: %q, %+v", c[1], c[0], got, reply)
		}
	}
}

// A filtered fetch scans the whole backlog until the request expires.
func TestFilteredFetchScansBacklog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	b := w.newFetcher("us-east")
	const sold = 10_000
	w.publishOrders("us-east", sold)
	got, reply := b.receiveAndAck(b.fetchRequest("BILLING", `{"filter":"total > 5","expires":"5ms"}`))
	if len(got) > 0 || reply.Passed >= sold || reply.Error != "" {
		t.Errorf("a request that expires immediately returned %q, %+v", got, reply)
	}
	b.publish(9)
	limit := 0
	for more := true; more; more = len(got) == 0 && reply.Passed > 0 {
		got, reply = b.receiveAndAck(b.fetchRequest("BILLING", `{"filter":"total > 5","expires":"10s"}`))
		limit = max(limit, reply.Passed)
	}
	if limit < 256 {
		t.Errorf("no request passed more than %d entries", limit)
	}
	if !slices.Equal(got, []string{"orders.created.9 x"}) {
		t.Errorf("after the backlog got %q, %+v", got, reply)
	}
}

// Messages of a crashed member are redelivered. A batch is capped at the group's in-flight limit.
func TestFilteredFetchRedeliversAfterMemberCrash(t *testing.T) {
	t.Parallel()
	const ackWait = time.Second
	w := newDeployment(t, nil, "us-east")
	for _, op := range []api.CreateGroupRequest{
		{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: ackWait},
		{Name: "LEDGER", Topic: "orders.>", Scope: group.Once, AckWait: ackWait, Ordered: true},
	} {
		if err := w.createGroup("us-east", op); err != nil {
			t.Fatal(err)
		}
	}
	b := w.newFetcher("us-east")
	for i := range 120 {
		b.publish(i)
	}
	for _, c := range []struct {
		group string
		limit int
	}{{"BILLING", 100}, {"LEDGER", 1}} {
		const fetchRequest = `{"batch":1000,"filter":"total >= 10"}`
		began := time.Now()
		died, _ := b.receive(b.fetchRequest(c.group, fetchRequest))
		// The ten skipped messages are in flight until the broker has processed their acknowledgements.
		if len(died) < max(c.limit-10, 1) || died[0].Subject != "orders.created.10" {
			t.Fatalf("%s: %d arrived", c.group, len(died))
		}
		more, reply := b.receive(b.fetchRequest(c.group, `{"batch":1000,"filter":"total >= 10","expires":"1ms"}`))
		if n := len(died) + len(more); n > c.limit && time.Since(began) < ackWait {
			t.Errorf("%s: %d are in flight, %+v", c.group, n, reply)
		}
		testkit.Await(t, startTimeout, func(context.Context) error {
			got, reply := b.receiveAndAck(b.fetchRequest(c.group, fetchRequest))
			if !slices.Contains(got, "orders.created.10 x") {
				return fmt.Errorf("%s: after a member failed, got %q, %+v", c.group, got, reply)
			}
			return nil
		})
	}
	for i := 11; i < 120; i++ {
		if got, reply := b.receiveAndAck(b.fetchRequest("LEDGER", `{"batch":10,"filter":"total >= 10"}`)); !slices.Equal(got, []string{fmt.Sprintf("orders.created.%d x", i)}) {
			t.Fatalf("the ordered group got %q after %d, %+v", got, i-1, reply)
		}
	}
}

// Filters also work on a replica, which stores headers differently.
func TestFilteredFetchOnReplica(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, threeRegions...)
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	home, away := w.newFetcher("us-east"), w.newFetcher("eu-west")
	for _, header := range []nats.Header{{"Nats-Msg-Id": {"a"}}, {"Nats-Msg-Id": {"b"}}, {"Nats-Msg-Id": {"b2"}, "total": {"5"}}, {"total": {"7"}}} {
		if _, err := home.conn.RequestMsg(&nats.Msg{Subject: "orders.created.1", Data: []byte(header.Get("Nats-Msg-Id")), Header: header}, testkit.RequestTimeout); err != nil {
			t.Fatal(err)
		}
	}
	w.holds("eu-west", "ORDERS@us-east", 4)
	w.awaitPart("eu-west", "ORDERS@us-east", func(api.GroupPart) bool { return true })
	if got, reply := away.receiveAndAck(away.fetchRequest("BILLING", `{"batch":10,"expires":"500ms"}`)); len(got) > 0 || reply != (group.Fetched{}) {
		t.Errorf("while us-east is active, eu-west receives %q, %+v", got, reply)
	}
	const fetchRequest = `{"batch":10,"filter":"\"Nats-Msg-Id\" like 'b%' and (total is null or total < 6)","expires":"20s"}`
	if died, reply := home.receive(home.fetchRequest("BILLING", fetchRequest)); len(died) != 2 {
		t.Errorf("us-east gets %d, %+v", len(died), reply)
	}
	w.stop("us-east")
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"})
	}
	var all []string
	for len(all) < 2 {
		got, reply := away.receiveAndAck(away.fetchRequest("BILLING", fetchRequest))
		if all = append(all, got...); len(got) == 0 {
			t.Fatalf("eu-west gets %q, %+v", all, reply)
		}
	}
	slices.Sort(all) // redeliveries are unordered: each probe moves the first to the end of the consumer's queue
	if want := []string{"orders.created.1 b", "orders.created.1 b2"}; !slices.Equal(all, want) {
		t.Errorf("eu-west gets %q", all)
	}
}

// Fetches work through each of three brokers, also after the leader stops.
func TestFetchFromCluster(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	if err := w.createGroup("eu-west", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: 2 * time.Second}); err != nil {
		t.Fatal(err)
	}
	fetch := func(broker geo.Region, total int) {
		t.Helper()
		b := w.newFetcher(broker)
		testkit.Await(t, time.Minute, func(context.Context) error {
			m := &nats.Msg{Subject: "orders.created.1", Header: nats.Header{"total": {fmt.Sprint(total)}, "Nats-Msg-Id": {fmt.Sprint(total)}}}
			_, err := b.conn.RequestMsg(m, 2*time.Second)
			return err
		})
		testkit.Await(t, time.Minute, func(context.Context) error {
			entries, reply := b.receive(b.fetchRequest("BILLING", fmt.Sprintf(`{"batch":10,"filter":"total = %d"}`, total)))
			if len(entries) != 1 || entries[0].Header.Get("total") != fmt.Sprint(total) {
				return fmt.Errorf("%s gets %d entries, %+v", broker, len(entries), reply)
			}
			_, err := b.conn.Request(entries[0].Reply, nil, 2*time.Second)
			return err
		})
	}
	for i, broker := range brokers {
		fetch(broker, i)
	}
	leader := w.leader("us-east-1")
	w.stop(leader)
	for i, broker := range brokers {
		if broker != leader {
			fetch(broker, 10+i)
		}
	}
}

// A team fetches only from the logs that it may read.
func TestFetchHonoursTeamPermissions(t *testing.T) {
	t.Parallel()
	hash := quickHash(t, "secret")
	file := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf(`unlisted: allow
users:
  - {name: ann, team: shop, password: %s}
  - {name: bob, team: stock, password: %[1]s}
teams:
  - {name: shop, publish: [orders.>], read: [ORDERS], groups: [BILLING, REFUNDS]}
  - {name: stock, groups: [BILLING]}
`, hash)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newDeployment(t, func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" }, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	w.newFetcher("us-east").publish(9, 1, 8)
	as := func(user string) fetcher {
		return fetcher{t, dial(t, w.nodes["us-east"].NATS(), nats.UserInfo(user, "secret")).Conn()}
	}
	const fetchRequest = `{"batch":10,"filter":"total > 5"}`
	if got, reply := as("bob").receiveAndAck(as("bob").fetchRequest("BILLING", fetchRequest)); len(got) > 0 || !strings.Contains(reply.Error, "may not read") {
		t.Errorf("a team that reads no logs gets %q, %+v", got, reply)
	}
	ann := as("ann")
	if got, reply := ann.receiveAndAck(ann.fetchRequest("BILLING", fetchRequest)); !slices.Equal(got, []string{"orders.created.9 x", "orders.created.8 x"}) {
		t.Errorf("a team gets %q, %+v", got, reply)
	}
	w.awaitPart("us-east", "ORDERS@us-east", func(p api.GroupPart) bool { return p.Floor == 3 })

	// These checks of a team's other permissions share the deployment.
	if err := w.createGroup("us-east", refunds); err != nil {
		t.Fatal(err)
	}
	login := []nats.Option{nats.UserInfo("ann", "secret")}
	t.Run("dead letter", func(t *testing.T) { teamUserDeadLetters(t, w.nodes["us-east"], login) })
	t.Run("return", func(t *testing.T) {
		ann.publish(7)
		first, _ := ann.receive(ann.fetchRequest("BILLING", fetchRequest))
		if answer := returnMessages(t, as("bob").conn, "BILLING", first); !strings.Contains(answer, "may not use group") {
			t.Errorf("a team that reads no logs got the answer %q", answer)
		}
		returnMessages(t, ann.conn, "BILLING", first)
		ann.expectDeliveries("BILLING", fetchRequest, 1)
	})
	t.Run("region health", func(t *testing.T) { teamUserChecksRegionHealth(t, w.nodes["us-east"], login) })
}
