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
	"golang.org/x/crypto/bcrypt"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	decided "geomq/geo/states"
	"geomq/geotest"
)

// fetcher is a plain client that fetches for a group.
type buyer struct {
	t    testing.TB
	conn *nats.Conn
}

// newFetcher waits until the region's node serves fetches.
func (w *world) buys(region geo.Region) buyer {
	w.t.Helper()
	b := buyer{w.t, w.client(region).Conn()}
	geotest.Await(w.t, startPatience, func(context.Context) error {
		_, err := b.conn.Request(group.FetchSubject("NOBODY"), nil, time.Second)
		return err
	})
	return b
}

func (b buyer) asks(name, request string) *nats.Subscription {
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
func (b buyer) takes(inbox *nats.Subscription) (entries []*nats.Msg, told group.Fetched) {
	b.t.Helper()
	for {
		m, err := inbox.NextMsg(20 * time.Second)
		if err != nil {
			b.t.Fatal(err)
		}
		if m.Reply == "" {
			if err := json.Unmarshal(m.Data, &told); err != nil {
				b.t.Fatalf("%s: %v", m.Data, err)
			}
			return entries, told
		}
		entries = append(entries, m)
	}
}

// receiveAndAck is like receive, but also acknowledges the messages.
func (b buyer) gets(inbox *nats.Subscription) (got []string, told group.Fetched) {
	b.t.Helper()
	entries, told := b.takes(inbox)
	for _, m := range entries {
		got = append(got, m.Subject+" "+string(m.Data))
		if _, err := b.conn.Request(m.Reply, nil, 5*time.Second); err != nil {
			b.t.Fatal(err)
		}
	}
	return got, told
}

func (b buyer) publishes(totals ...int) {
	b.t.Helper()
	for _, total := range totals {
		m := &nats.Msg{Subject: fmt.Sprintf("orders.created.%d", total), Data: []byte("x"), Header: nats.Header{"total": {fmt.Sprint(total)}}}
		if _, err := b.conn.RequestMsg(m, 5*time.Second); err != nil {
			b.t.Fatal(err)
		}
	}
}

// A plain client fetches with a filter. Messages that do not match count as acknowledged.
func TestEntriesAreFetchedByACondition(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, "us-east")
	if err := w.create("us-east", admin.CreateGroupOrder{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	b := w.buys("us-east")
	b.publishes(1, 9, 2, 8, 3)
	got, told := b.gets(b.asks("BILLING", `{"batch":10,"filter":"total > 5"}`))
	if want := []string{"orders.created.9 x", "orders.created.8 x"}; !slices.Equal(got, want) || told != (group.Fetched{Entries: 2, Passed: 3}) {
		t.Errorf("of five messages got %q, %+v", got, told)
	}
	w.knowsOf("us-east", "ORDERS@us-east", func(p admin.GroupPart) bool { return p.Floor == 5 })

	waits := b.asks("BILLING", `{"batch":10,"filter":"total > 5","expires":"20s"}`)
	b.publishes(4, 7)
	if got, told = b.gets(waits); !slices.Equal(got, []string{"orders.created.7 x"}) {
		t.Errorf("a waiting request got %q, %+v", got, told)
	}

	gone := b.asks("BILLING", `{"expires":"20s"}`)
	if err := gone.Unsubscribe(); err != nil {
		t.Fatal(err)
	}
	b.publishes(6)
	if got, told = b.gets(b.asks("BILLING", `{"expires":"20s"}`)); !slices.Equal(got, []string{"orders.created.6 x"}) {
		t.Errorf("after an abandoned request got %q, %+v", got, told)
	}
	if got, told = b.gets(b.asks("BILLING", `{"expires":"0s"}`)); len(got) > 0 || told != (group.Fetched{}) {
		t.Errorf("with an empty backlog got %q, %+v", got, told)
	}

	for _, c := range [][3]string{
		{"BILLING", `{"filter":"total >"}`, "invalid filter at character 8"}, {"BILLING", `{"btch":1}`, "unknown field"},
		{"NOBODY", "{}", "there is no group NOBODY"},
	} {
		if got, told = b.gets(b.asks(c[0], c[1])); len(got) > 0 || !strings.Contains(told.Error, c[2]) {
			t.Errorf("%s for %s: %q, %+v", c[1], c[0], got, told)
		}
	}
}

// A filtered fetch scans the whole backlog until the request expires.
func TestAConditionGoesThroughEverything(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, "us-east")
	if err := w.create("us-east", admin.CreateGroupOrder{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	b := w.buys("us-east")
	const sold = 10_000
	w.sell("us-east", sold)
	got, told := b.gets(b.asks("BILLING", `{"filter":"total > 5","expires":"5ms"}`))
	if len(got) > 0 || told.Passed >= sold || told.Error != "" {
		t.Errorf("for a request that expires at once came %q, %+v", got, told)
	}
	b.publishes(9)
	most := 0
	for more := true; more; more = len(got) == 0 && told.Passed > 0 {
		got, told = b.gets(b.asks("BILLING", `{"filter":"total > 5","expires":"10s"}`))
		most = max(most, told.Passed)
	}
	if most < 256 {
		t.Errorf("no request passed more than %d entries", most)
	}
	if !slices.Equal(got, []string{"orders.created.9 x"}) {
		t.Errorf("after the backlog got %q, %+v", got, told)
	}
}

// Messages of a crashed member are redelivered. A batch is capped at the group's in-flight limit.
func TestAMemberWithAConditionDies(t *testing.T) {
	t.Parallel()
	const ackWait = time.Second
	w := newWorld(t, nil, "us-east")
	for _, order := range []admin.CreateGroupOrder{
		{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: ackWait},
		{Name: "LEDGER", Topic: "orders.>", Scope: group.Once, AckWait: ackWait, Ordered: true},
	} {
		if err := w.create("us-east", order); err != nil {
			t.Fatal(err)
		}
	}
	b := w.buys("us-east")
	for i := range 120 {
		b.publishes(i)
	}
	for _, c := range []struct {
		group string
		most  int
	}{{"BILLING", 100}, {"LEDGER", 1}} {
		const asks = `{"batch":1000,"filter":"total >= 10"}`
		began := time.Now()
		died, _ := b.takes(b.asks(c.group, asks))
		// The ten skipped messages are in flight until the broker has processed their acknowledgements.
		if len(died) < max(c.most-10, 1) || died[0].Subject != "orders.created.10" {
			t.Fatalf("%s: %d came", c.group, len(died))
		}
		more, told := b.takes(b.asks(c.group, `{"batch":1000,"filter":"total >= 10","expires":"1ms"}`))
		if n := len(died) + len(more); n > c.most && time.Since(began) < ackWait {
			t.Errorf("%s: %d are in flight, %+v", c.group, n, told)
		}
		geotest.Await(t, startPatience, func(context.Context) error {
			got, told := b.gets(b.asks(c.group, asks))
			if !slices.Contains(got, "orders.created.10 x") {
				return fmt.Errorf("%s: after a member's death came %q, %+v", c.group, got, told)
			}
			return nil
		})
	}
	for i := 11; i < 120; i++ {
		if got, told := b.gets(b.asks("LEDGER", `{"batch":10,"filter":"total >= 10"}`)); !slices.Equal(got, []string{fmt.Sprintf("orders.created.%d x", i)}) {
			t.Fatalf("the ordered group got %q after %d, %+v", got, i-1, told)
		}
	}
}

// Filters also work on a replica, which stores headers differently.
func TestAConditionHoldsInAnotherRegion(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, threeRegions...)
	if err := w.create("us-east", admin.CreateGroupOrder{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	home, away := w.buys("us-east"), w.buys("eu-west")
	for _, header := range []nats.Header{{"Nats-Msg-Id": {"a"}}, {"Nats-Msg-Id": {"b"}}, {"Nats-Msg-Id": {"b2"}, "total": {"5"}}, {"total": {"7"}}} {
		if _, err := home.conn.RequestMsg(&nats.Msg{Subject: "orders.created.1", Data: []byte(header.Get("Nats-Msg-Id")), Header: header}, 5*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	w.holds("eu-west", "ORDERS@us-east", 4)
	w.knowsOf("eu-west", "ORDERS@us-east", func(admin.GroupPart) bool { return true })
	if got, told := away.gets(away.asks("BILLING", `{"batch":10,"expires":"500ms"}`)); len(got) > 0 || told != (group.Fetched{}) {
		t.Errorf("while us-east works eu-west gets %q, %+v", got, told)
	}
	const asks = `{"batch":10,"filter":"\"Nats-Msg-Id\" like 'b%' and (total is null or total < 6)","expires":"20s"}`
	if died, told := home.takes(home.asks("BILLING", asks)); len(died) != 2 {
		t.Errorf("us-east gets %d, %+v", len(died), told)
	}
	w.stops["us-east"]()
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.nodes[region].Decide(decided.Standing{Region: "us-east", State: decided.Down, Term: 1, StandIn: "eu-west"})
	}
	var all []string
	for len(all) < 2 {
		got, told := away.gets(away.asks("BILLING", asks))
		if all = append(all, got...); len(got) == 0 {
			t.Fatalf("eu-west gets %q, %+v", all, told)
		}
	}
	if want := []string{"orders.created.1 b", "orders.created.1 b2"}; !slices.Equal(all, want) {
		t.Errorf("eu-west gets %q", all)
	}
}

// Fetches work through each of three brokers, also after the leader stops.
func TestEntriesAreFetchedFromThreeBrokers(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	if err := w.create("eu-west", admin.CreateGroupOrder{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: 2 * time.Second}); err != nil {
		t.Fatal(err)
	}
	fetch := func(broker geo.Region, total int) {
		t.Helper()
		b := w.buys(broker)
		geotest.Await(t, time.Minute, func(context.Context) error {
			m := &nats.Msg{Subject: "orders.created.1", Header: nats.Header{"total": {fmt.Sprint(total)}, "Nats-Msg-Id": {fmt.Sprint(total)}}}
			_, err := b.conn.RequestMsg(m, 2*time.Second)
			return err
		})
		geotest.Await(t, time.Minute, func(context.Context) error {
			entries, told := b.takes(b.asks("BILLING", fmt.Sprintf(`{"batch":10,"filter":"total = %d"}`, total)))
			if len(entries) != 1 || entries[0].Header.Get("total") != fmt.Sprint(total) {
				return fmt.Errorf("%s gets %d entries, %+v", broker, len(entries), told)
			}
			_, err := b.conn.Request(entries[0].Reply, nil, 2*time.Second)
			return err
		})
	}
	for i, broker := range brokers {
		fetch(broker, i)
	}
	leader := w.leader("us-east-1")
	w.stops[leader]()
	for i, broker := range brokers {
		if broker != leader {
			fetch(broker, 10+i)
		}
	}
}

// A team fetches only from the logs that it may read.
func TestATeamFetchesWhatItMayRead(t *testing.T) {
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf(`users:
  - {name: ann, team: shop, password: %s}
  - {name: bob, team: stock, password: %[1]s}
teams:
  - {name: shop, publish: [orders.>], read: [ORDERS], groups: [BILLING, REFUNDS]}
  - {name: stock, groups: [BILLING]}
`, hash)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newWorld(t, func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" }, "us-east")
	if err := w.create("us-east", admin.CreateGroupOrder{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	w.buys("us-east").publishes(9, 1, 8)
	as := func(user string) buyer {
		return buyer{t, dial(t, w.nodes["us-east"].NATS(), nats.UserInfo(user, "secret")).Conn()}
	}
	const asks = `{"batch":10,"filter":"total > 5"}`
	if got, told := as("bob").gets(as("bob").asks("BILLING", asks)); len(got) > 0 || !strings.Contains(told.Error, "may not read") {
		t.Errorf("a team that reads no logs gets %q, %+v", got, told)
	}
	ann := as("ann")
	if got, told := ann.gets(ann.asks("BILLING", asks)); !slices.Equal(got, []string{"orders.created.9 x", "orders.created.8 x"}) {
		t.Errorf("a team gets %q, %+v", got, told)
	}
	w.knowsOf("us-east", "ORDERS@us-east", func(p admin.GroupPart) bool { return p.Floor == 3 })

	// These checks of a team's other permissions share the deployment.
	if err := w.create("us-east", refunds); err != nil {
		t.Fatal(err)
	}
	login := []nats.Option{nats.UserInfo("ann", "secret")}
	t.Run("dead letter", func(t *testing.T) { teamUserDeadLetters(t, w.nodes["us-east"], login) })
	t.Run("region health", func(t *testing.T) { teamUserChecksRegionHealth(t, w.nodes["us-east"], login) })
}
