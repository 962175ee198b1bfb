package broker

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/access"
	"geomq/broker/access/tenants"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// leafConfig is testConfig with a leaf node listener.
func leafConfig(t testing.TB, region string) Config {
	cfg := testConfig(t, region)
	cfg.LeafListen = testkit.FreePort(t)
	return cfg
}

// attached starts a plain NATS server with a JetStream domain, as a leaf node of the given brokers.
func attached(t testing.TB, domain string, identity *certs.Identity, brokers ...*Broker) *server.Server {
	t.Helper()
	remote := &server.RemoteLeafOpts{}
	for _, b := range brokers {
		remote.URLs = append(remote.URLs, &url.URL{Scheme: "nats-leaf", Host: b.cfg.LeafListen})
	}
	if identity != nil {
		remote.TLS, remote.TLSConfig, remote.TLSTimeout = true, identity.Client(), 5
	}
	s := plainServer(t, domain, remote)
	_, _, far := clientOf(t, s)
	await(t, func() bool { _, err := far.AccountInfo(deadline(t)); return err == nil })
	return s
}

func plainServer(t testing.TB, domain string, remotes ...*server.RemoteLeafOpts) *server.Server {
	t.Helper()
	return natstest.Start(t, &server.Options{
		ServerName: "old-" + domain, JetStream: true, JetStreamDomain: domain,
		LeafNode: server.LeafNodeOpts{Remotes: remotes, ReconnectInterval: 50 * time.Millisecond},
	})
}

// clientOf connects to a plain server, and returns JetStream contexts for its own domain and the region's.
func clientOf(t testing.TB, s *server.Server) (nc *nats.Conn, own, region jetstream.JetStream) {
	t.Helper()
	nc, err := testkit.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	own, err = testkit.JetStream(nc)
	if err == nil {
		region, err = jetstream.NewWithDomain(nc, "us-east", jetstream.WithDefaultTimeout(testkit.RequestTimeout))
	}
	if err != nil {
		t.Fatal(err)
	}
	return nc, own, region
}

// worksFromALeaf checks that clients of a leaf node can publish to a log, consume it through the region's domain, and
// create streams there.
func worksFromALeaf(t *testing.T, leaf *server.Server, replicas int) {
	t.Helper()
	_, js, far := clientOf(t, leaf)
	var ack *jetstream.PubAck
	var err error
	await(t, func() bool { ack, err = js.Publish(deadline(t), "orders.leaf", []byte("from afar")); return err == nil })
	if ack.Stream != orders.Stream() || ack.Domain != "us-east" {
		t.Errorf("the ack is %+v", ack)
	}
	consumer, err := far.CreateOrUpdateConsumer(deadline(t), orders.Stream(), jetstream.ConsumerConfig{Durable: "afar", FilterSubject: "orders.leaf"})
	if err != nil {
		t.Fatal(err)
	}
	if m := nextOf(t, consumer); string(m.Data()) != "from afar" || m.DoubleAck(deadline(t)) != nil {
		t.Errorf("a consumer at the leaf gets %v", m)
	}
	useOwn(t, far, replicas)
}

// nextOf retries until it gets an entry, because a new consumer propagates to the brokers gradually.
func nextOf(t *testing.T, c jetstream.Consumer) (m jetstream.Msg) {
	t.Helper()
	await(t, func() bool {
		var err error
		m, err = c.Next(jetstream.FetchMaxWait(2 * time.Second))
		return err == nil
	})
	return m
}

func TestLeafNodesUseARegion(t *testing.T) {
	t.Parallel()
	b := openBroker(t, leafConfig(t, "us-east"))
	openOrigin(t, b)
	for _, domain := range []string{"old", ""} {
		worksFromALeaf(t, attached(t, domain, nil, b), 1)
	}
}

func TestLeafNodesNeedCertificate(t *testing.T) {
	t.Parallel()
	cfg := leafConfig(t, "us-east")
	cfg.Identity, cfg.Verify = brokersIdentity(t), true
	b := openBroker(t, cfg)
	openOrigin(t, b)
	worksFromALeaf(t, attached(t, "old", cfg.Identity, b), 1)
	_, _, clear := rawLeaf(t, b, nil, "")
	if _, err := clear.ReadString('\n'); err == nil {
		t.Error("a leaf node without TLS was admitted")
	}
}

// checkClusterLeafs checks leaf nodes' permissions in a cluster, and that they reconnect when their broker stops.
func checkClusterLeafs(t *testing.T, brokers []*Broker) {
	var origin *CommitLog
	for _, b := range brokers {
		var err error
		if origin, err = b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
	}
	replica, err := brokers[0].OpenReplica(deadline(t), logdef.ReplicaConfig{ID: foreign, Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	checkLeafRestrictions(t, brokers, origin, replica)
	leaf := attached(t, "moving", brokers[0].cfg.Identity, brokers...)
	worksFromALeaf(t, leaf, 3)
	for _, b := range brokers {
		if b.server().NumLeafNodes() > 0 {
			if err := b.Restart(deadline(t)); err != nil {
				t.Fatal(err)
			}
			break
		}
	}
	worksFromALeaf(t, leaf, 3)
}

// rawLeaf simulates a leaf node that enforces no permissions, as old versions do. more is appended to its CONNECT
// options.
func rawLeaf(t testing.TB, b *Broker, identity *certs.Identity, more string) (conn net.Conn, send func(subject, reply, body string), lines *bufio.Reader) {
	t.Helper()
	conn, err := net.Dial("tcp", b.cfg.LeafListen)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	lines = bufio.NewReader(conn)
	if _, err := lines.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	if identity != nil {
		secure := identity.Client().Clone()
		secure.ServerName = "127.0.0.1"
		conn = tls.Client(conn, secure)
		lines = bufio.NewReader(conn)
	}
	fmt.Fprintf(conn, "CONNECT {\"name\":\"raw\",\"server_id\":\"RAW\",\"domain\":\"raw\",\"headers\":true%s}\r\n", more)
	send = func(subject, reply, body string) {
		fmt.Fprintf(conn, "LMSG %s %s %d\r\n%s\r\n", subject, reply, len(body), body)
	}
	return conn, send, lines
}

func TestClientRestrictionsApplyToLeafNodes(t *testing.T) {
	t.Parallel()
	cfg := leafConfig(t, "us-east")
	cfg.Log = slog.New(slog.NewTextHandler(t.Output(), nil)) // says why a leaf node was cut off
	b := openBroker(t, cfg)
	origin := openOrigin(t, b)
	replica, err := b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: foreign})
	if err != nil {
		t.Fatal(err)
	}
	appendAll(t, replica, logstore.AppenderConfig{}, makeEntries(1, 10))
	checkLeafRestrictions(t, []*Broker{b}, origin, replica)
}

// checkLeafRestrictions tries every forbidden operation through a leaf node. Nothing else may write the logs meanwhile.
func checkLeafRestrictions(t *testing.T, brokers []*Broker, origin, replica *CommitLog) {
	t.Helper()
	for _, b := range brokers {
		if err := b.Block([]geo.Topic{"later.>"}); err != nil {
			t.Fatal(err)
		}
	}
	b := brokers[0]
	leaf := attached(t, "old", b.cfg.Identity, b)
	nc, _, far := clientOf(t, leaf)
	for subject, body := range map[string]string{"orders.nothing": "", "orders.empty": "{}", "orders.reset": `{"seq":1}`, "orders.pause": `{"pause_until":"2999-01-01T00:00:00Z"}`} {
		if _, err := far.Publish(deadline(t), subject, []byte(body), jetstream.WithRetryAttempts(40)); err != nil { // interest propagates gradually
			t.Fatal(err)
		}
	}
	group := workedOn(t, origin, far)
	before, copied := extentOf(t, origin), extentOf(t, replica)
	t.Run("administrative requests", func(t *testing.T) { checkAdminRequestsRefused(t, nc, "$JS.us-east.API.") })
	t.Run("streams at the region", func(t *testing.T) { logsAreUntouched(t, far) })
	t.Run("streams at the leaf node", func(t *testing.T) { mirrorsAtALeaf(t, b, leaf) })
	for _, more := range []string{"", `,"is_hub":true`} {
		t.Run("whatever is sent"+more, func(t *testing.T) { sendRawRequests(t, b, group, more) })
	}
	if o, r := extentOf(t, origin), extentOf(t, replica); o.Range() != before.Range() || o.Entries != before.Entries || r.Range() != copied.Range() || r.Entries != copied.Entries {
		t.Errorf("the origin was %+v and is %+v, the replica was %+v and is %+v", before, o, copied, r)
	}
	// The last simulated leaf node has just disconnected, so its wildcard subscriptions are being removed. If the real one picks
	// such a subscription to forward a request, nats-server replies "no responders" although another one matches.
	var theirs jetstream.Consumer
	var err error
	await(t, func() bool {
		theirs, err = far.Consumer(deadline(t), origin.ID().Stream(), group)
		return !errors.Is(err, nats.ErrNoResponders)
	})
	if err != nil {
		t.Fatalf("a foreign consumer: %v", err)
	}
	if info := theirs.CachedInfo(); info.AckFloor.Stream != 2 || info.Paused {
		t.Errorf("a foreign consumer was moved: %+v", info)
	}
}

// workedOn creates a consumer that has acknowledged two entries.
func workedOn(t *testing.T, origin *CommitLog, js jetstream.JetStream) (name string) {
	t.Helper()
	c, err := js.CreateConsumer(deadline(t), origin.ID().Stream(), jetstream.ConsumerConfig{Durable: "others", AckPolicy: jetstream.AckExplicitPolicy})
	for range 2 {
		if err == nil {
			err = nextOf(t, c).DoubleAck(deadline(t))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return "others"
}

// mirrorsAtALeaf checks that a leaf node may mirror a log, but cannot answer direct gets for it.
func mirrorsAtALeaf(t *testing.T, b *Broker, leaf *server.Server) {
	_, own, _ := clientOf(t, leaf)
	external := &jetstream.ExternalStream{APIPrefix: "$JS.us-east.API"}
	mirror, err := own.CreateStream(deadline(t), jetstream.StreamConfig{Name: "COPY", Mirror: &jetstream.StreamSource{Name: orders.Stream(), External: external}})
	if err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { info, err := mirror.Info(deadline(t)); return err == nil && info.State.Msgs > 0 })
	js, err := connect(t, b).JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	for range 50 {
		if _, err := js.GetMsg(orders.Stream(), 1, nats.DirectGet()); err != nil {
			t.Fatalf("the mirror at a leaf node answers for the log: %v", err)
		}
	}
	for _, target := range []string{"$JS.us-east.API.STREAM.PURGE." + orders.Stream(), "geomq.judged.STREAM.PURGE." + orders.Stream()} {
		again, err := own.CreateStream(deadline(t), jetstream.StreamConfig{
			Name: "AGAIN", Subjects: []string{"again"}, RePublish: &jetstream.RePublish{Source: ">", Destination: target},
		})
		if err != nil {
			continue // the leaf node's own server refuses it
		}
		if _, err := own.Publish(deadline(t), "again", nil); err != nil {
			t.Fatal(err)
		}
		if err := own.DeleteStream(deadline(t), again.CachedInfo().Config.Name); err != nil {
			t.Fatal(err)
		}
	}
}

// sendRawRequests sends the requests that a leaf node without permissions would forward.
func sendRawRequests(t *testing.T, b *Broker, group, more string) {
	reset := "CONSUMER.RESET." + orders.Stream() + "." + group
	for _, subject := range []string{
		"geomq.read.x", "geomq.store.x", "geomq.raw.STREAM.PURGE." + orders.Stream(),
		"$JS.API." + reset, "$JS.us-east.API." + reset, "geomq.raw." + reset, "$JS.SNAPSHOT.ACK.S.x", "$SYS.REQ.SERVER.PING.JSZ", "$SYS.REQ.ACCOUNT.PING.SUBSZ",
	} {
		conn, send, lines := rawLeaf(t, b, b.cfg.Identity, more)
		send(subject, "_INBOX.raw", `{"seq":1}`)
		fmt.Fprint(conn, "PING\r\n")
		for line, err := "", error(nil); err == nil && !strings.HasPrefix(line, "PONG"); line, err = lines.ReadString('\n') {
			if strings.HasPrefix(line, "LMSG _INBOX.raw") {
				t.Errorf("%s is answered by %s", subject, line)
			}
		}
		conn.Close()
	}
	conn, send, lines := rawLeaf(t, b, b.cfg.Identity, more)
	fmt.Fprint(conn, "LS+ >\r\nLS+ $JS.>\r\nLS+ *.*.*.*.*.>\r\n")
	sendWithAPIReplies(send)
	for _, stored := range []string{"orders.reset", "orders.empty"} {
		for _, prefix := range []string{"$JS.API.", "$JS.us-east.API.", "geomq.raw."} {
			send("$JS.us-east.API.DIRECT.GET."+orders.Stream()+"."+stored, prefix+reset, "")
		}
	}
	queue, token := queueWithToken()
	must.Get(b.OpenOrigin(deadline(t), queue))(t)
	send("$JS.us-east.API.STREAM.INFO."+queue.ID.Stream(), "_INBOX.raw", "")
	for reported := false; !reported; {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		// The server announces each subscription to which a leaf node may publish. Package gate describes what the token allows.
		if strings.Contains(line, token) && !strings.HasPrefix(line, "LS") {
			t.Errorf("a token leaked to a leaf node: %s", line)
		}
		reported = strings.Contains(line, `"name":"`+queue.ID.Stream())
	}
}

// They cannot be listed if the leaf node's JetStream has no domain.
func TestLeafsReportsOverlappingStreams(t *testing.T) {
	t.Parallel()
	b := openBroker(t, leafConfig(t, "us-east"))
	openOrigin(t, b)
	topics := []geo.Topic{"orders.>", "payments.>"}
	if all, err := b.Leafs(deadline(t), topics); err != nil || len(all) > 0 {
		t.Errorf("without any: %+v, %v", all, err)
	}
	for _, domain := range []string{"old", ""} {
		leaf := attached(t, domain, nil, b)
		_, js, _ := clientOf(t, leaf)
		for name, subject := range map[string]string{"SALES": "orders.sold", "OTHER": "other.>"} {
			if _, err := js.CreateStream(deadline(t), jetstream.StreamConfig{Name: name, Subjects: []string{subject}}); err != nil {
				t.Fatal(err)
			}
		}
		var all []tenants.Leaf
		await(t, func() bool {
			var err error
			all, err = b.Leafs(deadline(t), topics)
			return err == nil && len(all) == 1 && (len(all[0].Streams) > 0 || all[0].Unknown)
		})
		got := all[0]
		if got.Name != leaf.Name() || got.ID != leaf.ID() || got.Domain != domain || got.Unknown != (domain == "") || !got.Unknown && !slices.Equal(got.Streams, []string{"SALES"}) {
			t.Errorf("a leaf node with the domain %q is seen as %+v", domain, got)
		}
		leaf.Shutdown()
		await(t, func() bool { return b.server().NumLeafNodes() == 0 })
	}
}

func TestMonitoringRevealsNoSecrets(t *testing.T) {
	t.Parallel()
	b := openBroker(t, leafConfig(t, "us-east"))
	openOrigin(t, b)
	replica, err := b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: foreign})
	if err != nil {
		t.Fatal(err)
	}
	appendAll(t, replica, logstore.AppenderConfig{}, makeEntries(1, 10))
	pages := httptest.NewServer(b.Monitoring())
	defer pages.Close()
	all := "?subs=detail&subscriptions=1&streams=1&config=1&consumers=1&accounts=1&auth=1&raft=1&details=1"
	for path, want := range map[string]string{
		"/varz": `"in_msgs"`, "/connz": `"num_connections"`, "/healthz": `"ok"`, "/leafz": `"leafnodes"`, "/routez": `"num_routes"`, "/jsz": foreign.Stream(),
	} {
		answer, err := http.Get(pages.URL + path + all)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil || answer.StatusCode != http.StatusOK || !strings.Contains(string(text), want) {
			t.Errorf("%s: %s, %v, %s", path, answer.Status, err, text)
		}
		for _, hidden := range []string{access.Password(secret, access.Agent), "subscriptions_list"} {
			if strings.Contains(string(text), hidden) {
				t.Errorf("%s reveals %s: %s", path, hidden, text)
			}
		}
	}
	for _, path := range []string{"/subsz", "/accountz", "/debug/vars", "/"} {
		if answer, err := http.Get(pages.URL + path); err != nil || answer.StatusCode != http.StatusNotFound {
			t.Errorf("%s: %v, %v", path, answer, err)
		} else {
			answer.Body.Close()
		}
	}
}

func TestHealthzReportsAStreamThatWasNotLoaded(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	check := func(path string, code int, want string) {
		t.Helper()
		answer := httptest.NewRecorder()
		b.Monitoring().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
		if answer.Code != code || !strings.Contains(answer.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %d with %s", path, answer.Code, answer.Body, code, want)
		}
	}
	check("/healthz", http.StatusOK, `{"status":"ok"}`)
	must.NoError(t, os.MkdirAll(datadir.Stream(b.cfg.Data, "LOST"), 0o700))
	check("/healthz", http.StatusServiceUnavailable, `"status":"unavailable"`)
	check("/healthz?details=1", http.StatusServiceUnavailable, `"stream":"LOST"`)
	check("/healthz?js-server-only=1", http.StatusOK, `"ok"`)
}
