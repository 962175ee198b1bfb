package broker

import (
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// region returns a broker with an origin and a replica, both with entries.
func region(t *testing.T) (b *Broker, origin, replica *CommitLog) {
	t.Helper()
	return regionOf(t, testConfig(t, "us-east"))
}

func regionOf(t *testing.T, cfg Config) (b *Broker, origin, replica *CommitLog) {
	t.Helper()
	b = openBroker(t, cfg)
	origin = openOrigin(t, b)
	replica, err := b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: foreign})
	if err != nil {
		t.Fatal(err)
	}
	appendAll(t, replica, logstore.AppenderConfig{}, makeEntries(1, 10))
	js, err := connect(t, b).JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if _, err := js.Publish("orders.a", nil); err != nil {
			t.Fatal(err)
		}
	}
	return b, origin, replica
}

var foreign = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}

// plainClient connects without credentials, and returns a channel of its asynchronous errors.
func plainClient(t *testing.T, b *Broker) (*nats.Conn, chan error) {
	t.Helper()
	errs := make(chan error, 100)
	return connect(t, b, nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { errs <- err })), errs
}

// refused waits for a permission violation.
func refused(t *testing.T, what string, errs chan error) {
	t.Helper()
	select {
	case err := <-errs:
		if !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("%s: %v", what, err)
		}
	case <-time.After(testkit.RequestTimeout):
		t.Errorf("%s is allowed", what)
	}
}

func TestClientsMayNotChangeLogs(t *testing.T) {
	b, origin, replica := region(t)
	c, errs := plainClient(t, b)
	for _, prefix := range []string{"$JS.API.", "$JS.us-east.API."} {
		checkAdminRequestsRefused(t, c, prefix)
	}
	for _, subject := range []string{
		"geomq.read.x", "geomq.store.x", "geomq.inbox.x",
		"$SYS.REQ.ACCOUNT.PING.SUBSZ", "$SYS.REQ.SERVER.PING.JSZ", "$JS.SNAPSHOT.ACK.S.x",
	} {
		if err := c.Publish(subject, nil); err != nil {
			t.Fatal(err)
		}
		refused(t, "publishing to "+subject, errs)
	}
	for _, subject := range []string{"geomq.>", "geomq.inbox.>", "$JS.API.>", "GEOMQ.API.>", "$JS.EVENT.ADVISORY.API"} {
		if _, err := c.SubscribeSync(subject); err != nil {
			t.Fatal(err)
		}
		refused(t, "subscribing to "+subject, errs)
	}
	if o, r := extentOf(t, origin), extentOf(t, replica); o.Entries != 10 || r.Entries != 10 {
		t.Fatalf("something changed: origin %+v, replica %+v", o, r)
	}
}

// checkAdminRequestsRefused sends every request that changes a log, and expects an explanatory error.
func checkAdminRequestsRefused(t *testing.T, c *nats.Conn, prefix string) {
	t.Helper()
	for _, endpoint := range []string{
		"STREAM.UPDATE.ORDERS@us-east", "STREAM.DELETE.ORDERS@us-east", "STREAM.PURGE.ORDERS@us-east", "STREAM.CREATE.GEOMQ-NEW",
		"STREAM.MSG.DELETE.ORDERS@us-east", "STREAM.SNAPSHOT.ORDERS@us-east", "STREAM.RESTORE.NEW", "CONSUMER.PAUSE.ORDERS@us-east.C",
		"STREAM.PEER.REMOVE.ORDERS@us-east", "STREAM.PEER.EVACUATE.ORDERS@us-east", "STREAM.LEADER.STEPDOWN.ORDERS@us-east",
		"STREAM.CANCEL_MOVE.ORDERS@us-east", "CONSUMER.LEADER.STEPDOWN.ORDERS@us-east.C", "CONSUMER.PEER.REMOVE.ORDERS@us-east.C",
		"META.LEADER.STEPDOWN", "META.RESCUE", "SERVER.REMOVE", "SERVER.EVACUATE", "ACCOUNT.PURGE.APP", "ACCOUNT.STREAM.MOVE.APP.S",
	} {
		answer, err := c.Request(prefix+endpoint, []byte("{}"), testkit.RequestTimeout)
		if err != nil {
			t.Fatalf("%s: %v", prefix+endpoint, err)
		}
		var resp server.ApiResponse
		if err := json.Unmarshal(answer.Data, &resp); err != nil || resp.Error == nil || resp.Error.Code != 403 || !strings.Contains(resp.Error.Description, "geomq ") {
			t.Errorf("%s is answered by %s", prefix+endpoint, answer.Data)
		}
	}
}

func TestOrdinaryClientsReadEverything(t *testing.T) {
	b, _, _ := region(t)
	c, errs := plainClient(t, b)
	js, err := c.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	for _, stream := range []string{"ORDERS@us-east", "ORDERS@eu-west"} {
		if info, err := js.StreamInfo(stream); err != nil || info.State.Msgs != 10 {
			t.Errorf("info of %s: %+v, %v", stream, info, err)
		}
		if _, err := js.GetMsg(stream, 5); err != nil {
			t.Error(err)
		}
		if _, err := js.GetMsg(stream, 5, nats.DirectGet()); err != nil {
			t.Error(err)
		}
		pull, err := js.PullSubscribe("orders.>", "worker", nats.BindStream(stream))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := pull.Fetch(10, nats.MaxWait(testkit.RequestTimeout)); err != nil || len(got) != 10 || got[0].AckSync() != nil {
			t.Errorf("%d messages, %v", len(got), err)
		}
		ordered, err := js.SubscribeSync("orders.>", nats.BindStream(stream), nats.OrderedConsumer())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := ordered.NextMsg(testkit.RequestTimeout); err != nil {
			t.Error(err)
		}
	}
	names := 0
	for range js.StreamNames() {
		names++
	}
	lists := 0
	for range js.Streams() {
		lists++
	}
	if names != 2 || lists != 2 {
		t.Errorf("%d names and %d infos of streams, want 2", names, lists)
	}
	if _, err := js.StreamInfo("NONE"); !errors.Is(err, nats.ErrStreamNotFound) {
		t.Errorf("got %v", err)
	}
	if len(errs) > 0 {
		t.Error(<-errs)
	}
}

// The test inspects everything that a client can request or subscribe to while the agent works.
func TestClientsNeverLearnTokens(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	c, _ := plainClient(t, b)
	queue, token := queueWithToken()
	var mu sync.Mutex
	seen := 0
	inspect := func(m *nats.Msg) {
		mu.Lock()
		defer mu.Unlock()
		seen++
		all, _ := json.Marshal(m.Header)
		if strings.Contains(m.Subject+m.Reply+string(all)+string(m.Data), token) {
			t.Errorf("the token is in %s %s %s %s", m.Subject, m.Reply, all, m.Data)
		}
	}
	for _, subject := range []string{">", "$JS.>", "$SYS.>", "_INBOX.>", "$JS.EVENT.>"} {
		if _, err := c.Subscribe(subject, inspect); err != nil {
			t.Fatal(err)
		}
	}
	must.Get(b.OpenOrigin(deadline(t), queue))(t)
	replica, err := b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: foreign})
	if err != nil {
		t.Fatal(err)
	}
	appendAll(t, replica, logstore.AppenderConfig{}, makeEntries(1, 1500))
	readTo(t, replica, 1, 1500)
	if err := errors.Join(replica.PutSeal(deadline(t), sealOf(0)), replica.Trim(deadline(t), 3)); err != nil {
		t.Fatal(err)
	}
	for _, stream := range []string{foreign.Stream(), queue.ID.Stream()} {
		for subject, body := range map[string]string{
			"$JS.API.STREAM.INFO." + stream: `{"subjects_filter":">","deleted_details":true}`, "$JS.us-east.API.STREAM.INFO." + stream: "",
			"$JS.API.STREAM.LIST": "", "$JS.API.STREAM.NAMES": `{"subject":"geomq.>"}`, "$JS.API.INFO": "",
			"$JS.API.STREAM.MSG.GET." + stream: `{"last_by_subj":">"}`, "$JS.API.DIRECT.GET." + stream: `{"seq":1,"next_by_subj":">"}`,
			"$JS.API.CONSUMER.CREATE." + stream: `{"stream_name":"` + stream + `","config":{"ack_policy":"none"}}`,
			"$JS.API.CONSUMER.LIST." + stream:   "",
		} {
			if answer, err := c.Request(subject, []byte(body), testkit.RequestTimeout); err != nil {
				t.Errorf("%s: %v", subject, err)
			} else {
				inspect(answer)
			}
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if seen < 20 {
		t.Fatalf("only %d messages were checked", seen)
	}
}

// JetStream publishes for a client without checking its permissions, but must not call its own API that way. A consumer
// that delivers to an API subject is rejected (10112), and so is a request with such a reply subject.
func TestConsumerCannotDeliverToAPISubjects(t *testing.T) {
	b, origin, _ := region(t)
	c, _ := plainClient(t, b)
	target := "$JS.API.STREAM.PURGE." + orders.Stream()
	consumer := func(name, deliver string) string {
		body := `{"stream_name":"ORDERS@us-east","config":{"durable_name":"` + name + `","ack_policy":"none","deliver_policy":"all"` + deliver + `}}`
		m, err := c.Request("$JS.API.CONSUMER.DURABLE.CREATE.ORDERS@us-east."+name, []byte(body), testkit.RequestTimeout)
		if err != nil {
			t.Fatal(err)
		}
		return string(m.Data)
	}
	if answer := consumer("push", `,"deliver_subject":"`+target+`"`); !strings.Contains(answer, `"err_code":10112`) {
		t.Errorf("a consumer may deliver to JetStream's API: %s", answer)
	}
	if answer := consumer("pull", ""); strings.Contains(answer, `"error"`) {
		t.Fatal(answer)
	}
	for _, subject := range []string{"$JS.API.INFO", "orders.a", "$JS.API.CONSUMER.MSG.NEXT.ORDERS@us-east.pull"} {
		if err := c.PublishRequest(subject, target, nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Request("$JS.API.INFO", nil, testkit.RequestTimeout); err != nil {
		t.Fatal(err)
	}
	if err := c.LastError(); err == nil || !strings.Contains(err.Error(), "Permissions Violation for Publish with Reply") {
		t.Errorf("a client can use the JetStream API as a reply subject: %v", err)
	}
	if e := extentOf(t, origin); e.First != 1 || e.Entries != 10 {
		t.Fatalf("the log was purged, or written: %+v", e)
	}
}

func TestLinksAndClientsAreIsolated(t *testing.T) {
	b, _, _ := region(t)
	c, _ := plainClient(t, b)
	seen, err := c.SubscribeSync(">")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := testkit.Connect(b.URL(), nats.UserInfo(access.Link, "wrong")); !errors.Is(err, nats.ErrAuthorization) {
		t.Fatalf("a wrong password gave %v", err)
	}
	conn, err := wire.Dial(deadline(t), wire.Config{URL: b.URL(), User: access.Link, Password: LinkPassword(secret)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if m, err := conn.Request(deadline(t), "$JS.API.INFO", nil, nil); err == nil && !strings.Contains(string(m.Body), `"error"`) {
		t.Errorf("a link reaches JetStream: %s", m.Body)
	}
	if err := errors.Join(conn.Publish("orders.a", "", nil, nil), conn.Publish("geomq.link", "", nil, nil), conn.Ping(deadline(t))); err != nil {
		t.Fatal(err)
	}
	if err := c.Publish("mine", nil); err != nil {
		t.Fatal(err)
	}
	if m, err := seen.NextMsg(testkit.RequestTimeout); err != nil || m.Subject != "mine" {
		t.Fatalf("the client saw %+v, %v", m, err)
	}
}

// queueWithToken describes a queue, and returns the secret part of its subjects.
func queueWithToken() (cfg logdef.LogConfig, token string) {
	spread := geo.Spread{Queues: 2, Key: 2}
	cfg = logdef.LogConfig{ID: spread.CommitLogs("KEYED", "us-east")[0], Topics: []geo.Topic{"keyed.>"}, Spread: spread}
	return cfg, strings.Split(logdef.QueuesPrefix(cfg.ID.Log, spread, secret), ".")[2]
}
