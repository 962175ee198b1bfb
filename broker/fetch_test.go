package broker

import (
	"testing"

	"geomq/geo/entry"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/geo/group"
	"geomq/internal/testkit"
)

// Other teams cannot fetch for the group. A Sender's delivery looks like JetStream's.
func TestTeamFetchesOnlyForOwnGroups(t *testing.T) {
	t.Parallel()
	b, _, _ := teamRegion(t)
	asked, err := b.Conn().SubscribeSync(access.FetchSubject + "*")
	if err == nil {
		err = b.Conn().Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, team := range []string{"stock", "shop"} {
		c, _ := inTeam(t, b, team)
		inbox, err := c.SubscribeSync(c.NewInbox())
		if err == nil {
			err = c.PublishRequest(group.FetchSubject(billing.Name), inbox.Subject, []byte(team))
		}
		if err == nil {
			err = c.Flush()
		}
		if err != nil {
			t.Fatal(err)
		}
		if team == "stock" {
			continue // dropped, so the next team's request arrives first
		}
		m, err := asked.NextMsg(testkit.RequestTimeout)
		if err != nil || string(m.Data) != "shop" {
			t.Fatalf("%+v, %v", m, err)
		}
		if !b.teams.Reads(m.Reply, orders.Stream()) || b.teams.Reads(m.Reply, "STOCK@us-east") || !b.teams.Reads("_INBOX.anybody", "STOCK@us-east") {
			t.Error("a team reads other logs than its own")
		}
		sender, err := b.Sender()
		if err != nil {
			t.Fatal(err)
		}
		if !sender.HasInterest(m.Reply) || sender.HasInterest(m.Reply+".x") {
			t.Errorf("wrong interest reported for %s", m.Reply)
		}
		const ack = "$JS.ACK.ORDERS@us-east.billing.1.1.1.0.0"
		sender.Send(m.Reply, "orders.created.1", ack, entry.Block(nats.Header{"total": {"5", "6"}}), []byte("x"))
		got, err := inbox.NextMsg(testkit.RequestTimeout)
		if err != nil || got.Subject != "orders.created.1" || got.Reply != ack || string(got.Data) != "x" || len(got.Header["total"]) != 2 {
			t.Errorf("%+v, %v", got, err)
		}
	}
}
