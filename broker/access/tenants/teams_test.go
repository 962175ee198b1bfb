package tenants_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/jserr"
	"geomq/internal/testkit/must"
)

func TestTeamPublishesOnlyToItsTopics(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	c := login(t, b, "shop")
	c.wantStored("orders.new", 2)
	c.wantNoResponders("payments.new")
	c.wantReply(jserr.RightsSubject, "payments.new", "team shop may not publish to payments.new")
	login(t, b, "bank").wantStored("payments.new", 2)
}

func TestTeamReadsOnlyItsLogs(t *testing.T) {
	t.Parallel()
	c := login(t, openBroker(t), "shop")
	must.Get(c.stream(orders).GetMsg(t.Context(), 1))(t)
	for _, endpoint := range []string{"STREAM.INFO.", "STREAM.MSG.GET.", "CONSUMER.CREATE.", "CONSUMER.LIST.", "CONSUMER.NAMES."} {
		c.wantReply("$JS.API."+endpoint+payments, "{}", "team shop may not read "+payments)
	}
	c.wantNoResponders("$JS.API.DIRECT.GET." + payments)
}

func TestReadOnlyUserReadsAllLogsAndWritesNothing(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	c := login(t, b, "viewer")
	for _, stream := range []string{orders, payments} {
		must.Get(c.stream(stream).GetMsg(t.Context(), 1))(t)
	}
	c.Conn().SetErrorHandler(nil) // the default prints the permissions violation
	must.NoError(t, c.Conn().Publish("orders.new", nil))
	must.NoError(t, c.Conn().Flush())
	login(t, b, "shop").wantStored("orders.new", 2)
	c.wantReply("$JS.API.STREAM.CREATE.NOTES", `{"name":"NOTES"}`, "may only read logs")
	c.wantReply("$JS.API.STREAM.INFO."+geo.ControlLog("us-east").Stream(), "", "may not read")
}

func TestTeamsHaveSeparateSubjectsAndStreams(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	own, other := login(t, b, "shop"), login(t, b, "bank")
	must.NoError(t, own.createStream("JOBS", "jobs"))
	must.NoError(t, other.createStream("JOBS", "jobs"))
	must.NoError(t, other.createStream("LOANS", "loans"))

	jobs := own.subscribe("jobs")
	other.wantStored("jobs", 1)
	own.wantStored("jobs", 1)
	if sender := string(next(t, jobs).Data); sender != "shop" {
		t.Errorf("shop received a message of %s", sender)
	}
	if err := own.DeleteStream(t.Context(), "LOANS"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("delete another team's stream: %v", err)
	}
	wantList(t, own.StreamNames(t.Context()).Name(), strings.Clone, "JOBS", orders)
	wantList(t, own.ListStreams(t.Context()).Info(), func(s *jetstream.StreamInfo) string { return s.Config.Name }, "JOBS", orders)
}

func TestTeamsHaveSeparateConsumersOnOneLog(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	b := openBroker(t)
	own, other := login(t, b, "shop").stream(orders), login(t, b, "bank").stream(orders)
	for _, log := range []jetstream.Stream{own, other} {
		reader := must.Get(log.CreateConsumer(ctx, jetstream.ConsumerConfig{Durable: "reader"}))(t)
		must.NoError(t, must.Get(reader.Next())(t).DoubleAck(ctx))
	}
	wantList(t, own.ConsumerNames(ctx).Name(), strings.Clone, "reader")
	wantList(t, own.ListConsumers(ctx).Info(), func(c *jetstream.ConsumerInfo) string { return c.Config.Durable }, "reader")

	if err := own.DeleteConsumer(ctx, "bank@reader"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("delete another team's consumer by its stored name: %v", err)
	}
	must.NoError(t, own.DeleteConsumer(ctx, "reader"))
	wantList(t, login(t, b, "").stream(orders).ConsumerNames(ctx).Name(), strings.Clone, "bank@reader")
}

func TestTeamCannotAcknowledgeForAnotherTeam(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	b := openBroker(t)
	c := login(t, b, "shop")
	own := must.Get(c.CreateConsumer(ctx, orders, jetstream.ConsumerConfig{Durable: "reader"}))(t)
	other := must.Get(login(t, b, "bank").CreateConsumer(ctx, orders, jetstream.ConsumerConfig{Durable: "reader"}))(t)
	c.wantStored("orders.new", 2)

	must.NoError(t, c.Conn().Publish(must.Get(other.Next())(t).Reply(), []byte("+ACK")))
	// The relay and the consumer both process acks in order, so these two would have waited for the one above.
	must.NoError(t, must.Get(own.Next())(t).DoubleAck(ctx))
	must.NoError(t, must.Get(other.Next())(t).DoubleAck(ctx))
	if pending := must.Get(other.Info(ctx))(t).NumAckPending; pending != 1 {
		t.Errorf("the other team has %d unacknowledged messages, want 1", pending)
	}
}

// JetStream publishes to reply and delivery subjects without checking permissions.
func TestRepliesAndDeliveriesStayInTheTeamsAccount(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	c := login(t, b, "shop")
	received := c.subscribe("payments.new")
	must.NoError(t, c.Conn().PublishRequest("$JS.API.DIRECT.GET."+orders, "payments.new", []byte(`{"seq":1}`)))
	next(t, received)
	must.Get(c.CreatePushConsumer(t.Context(), orders, jetstream.ConsumerConfig{DeliverSubject: "payments.new"}))(t)
	next(t, received)
	login(t, b, "bank").wantStored("payments.new", 2)
}

func TestTeamUsesOnlyItsGroups(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	c := login(t, b, "shop")
	for _, subject := range []func(stream, name string) string{group.CancelSubject, group.ReturnSubject, group.DeadLetterSubject} {
		c.wantReply(subject(orders, "AUDIT"), "", "may not use group AUDIT")
		c.wantReply(subject(payments, "SHIPPING"), "", "may not use group SHIPPING")
	}
	for _, endpoint := range []string{"CONSUMER.CREATE.", "CONSUMER.DELETE."} {
		c.wantReply("$JS.API."+endpoint+orders+".SHIPPING", "{}", "SHIPPING is a consumer group")
	}

	// The responder of a relayed request identifies the team by the reply subject.
	requests := must.Get(b.Conn().SubscribeSync(group.DeadLetterSubject(orders, "SHIPPING")))(t)
	must.NoError(t, b.Conn().Flush())
	must.NoError(t, c.Conn().PublishRequest(requests.Subject, nats.NewInbox(), nil))
	inbox := next(t, requests).Reply
	if !b.Teams().Reads(inbox, orders) || b.Teams().Reads(inbox, payments) {
		t.Errorf("the request has the rights %+v, want those of shop", b.Teams().Of(inbox))
	}
	must.NoError(t, b.SetUsers(directory(t, bank)))
	if b.Teams().Reads(inbox, orders) {
		t.Error("the request of a removed team still has rights")
	}
}

func TestChangedRightsApplyAtOnceAndSurviveARestart(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	c := login(t, b, "shop")
	must.NoError(t, c.createStream("JOBS", "jobs"))
	changed := shop
	changed.Publish = []geo.Topic{"payments.>"}
	changed.Read = []geo.LogName{"PAYMENTS"}
	check := func(c client, round uint64) {
		c.wantNoResponders("orders.new")
		c.wantReply("$JS.API.STREAM.INFO."+orders, "", "may not read")
		c.wantStored("payments.new", 1+round)
		c.wantStored("jobs", round)
		must.Get(c.stream(payments).GetMsg(t.Context(), 1))(t)
	}
	must.NoError(t, b.SetUsers(directory(t, changed)))
	check(c, 1)
	must.NoError(t, b.Restart(t.Context()))
	check(login(t, b, "shop"), 2)
}

// The server stores a message once for each import that matches it.
func TestMessageOfNestedOrBroadcastTopicsIsStoredOnce(t *testing.T) {
	t.Parallel()
	b := openBroker(t)
	nested := shop
	nested.Publish = []geo.Topic{"orders.new", "orders.>", "orders.*"}
	must.NoError(t, b.SetUsers(directory(t, nested)))
	c := login(t, b, "shop")
	c.wantStored("orders.new", 2)

	// While the log is broadcast, the team's subscribers receive its messages from there instead.
	direct := c.subscribe("orders.*")
	must.NoError(t, b.SetBroadcast(map[geo.LogName]geo.Topics{"ORDERS": {"orders.>"}}))
	c.wantStored("orders.broadcast", 3)
	must.NoError(t, b.SetBroadcast(nil))
	c.wantStored("orders.direct", 4)
	if m := next(t, direct); m.Subject != "orders.direct" {
		t.Errorf("a subscriber received %s directly", m.Subject)
	}
}
