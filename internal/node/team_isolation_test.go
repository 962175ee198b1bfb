package node_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/confirm"
	"geomq/geo/group"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// These tests send every request that a node serves as bob, of team pay, for the objects of team shop. The requests are
// enumerated from the product, so a new route, subject or request code fails here until a table below classifies it.

// twoTeams gives both teams the same group names, and no log in common. Team feed only publishes.
const twoTeams = `unlisted: allow
teams:
  - {name: shop, publish: [orders.>], read: [ORDERS], groups: [worker, confidential, billing--orders], create_groups: true}
  - {name: pay, publish: [payments.>], read: [PAYMENTS], groups: [worker, billing--orders], create_groups: true}
  - {name: feed, publish: [orders.>]}
users:
  - {name: ann, password: %s, team: shop}
  - {name: bob, password: %[1]s, team: pay}
  - {name: fay, password: %[1]s, team: feed}
`

// shopMarkers occur in the names and the contents of shop's objects, and nowhere else.
var shopMarkers = []string{"orders@", "orders.", "orders-", "confidential", base64.StdEncoding.EncodeToString([]byte("confidential"))}

// leak returns a marker that is in the response although the request did not contain it, or "".
func leak(request, response string) string {
	for _, marker := range shopMarkers {
		marker = strings.ToLower(marker)
		if strings.Contains(strings.ToLower(response), marker) && !strings.Contains(strings.ToLower(request), marker) {
			return marker
		}
	}
	return ""
}

// teamDeployment is a deployment in which shop has messages, groups, a dead letter and a delayed message.
type teamDeployment struct {
	*deployment
	ann, bob jetstream.JetStream
}

// withUsers gives nodes a users file. Its one formatting verb stands for the hash of the password "secret".
func withUsers(t *testing.T, text string) func(*configs.Config) {
	hash := quickHash(t, "secret")
	file := filepath.Join(t.TempDir(), "users.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, text, hash), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" }
}

func newTeamDeployment(t *testing.T) *teamDeployment {
	withTeams := withUsers(t, twoTeams)
	w := &teamDeployment{deployment: newDeployment(t, func(c *configs.Config) {
		withRocketMQ(c)
		withTeams(c)
		c.Logs = append(c.Logs, configs.Log{Name: "PAYMENTS", Topics: []geo.Topic{"payments.>"}, Later: time.Hour})
		for _, user := range []string{"ann", "bob", "fay"} {
			c.RocketMQ.AccessKeys = append(c.RocketMQ.AccessKeys, configs.AccessKey{Key: user, Secret: "secret", User: user})
		}
	}, "us-east", "eu-west")}
	w.ann, w.bob = w.login("ann", "confidential app"), w.login("bob", "pay app")

	for _, m := range []*nats.Msg{
		{Subject: "orders.confidential.1", Header: nats.Header{"Nats-Msg-Id": {"first"}}},
		{Subject: "orders.confidential.2", Header: nats.Header{"Nats-Msg-Id": {"second"}}},
		{Subject: "later.orders.confidential.3", Header: nats.Header{"Nats-Msg-Id": {"third"}, schedule.DeliverAfter: {"30m"}}},
	} {
		m.Data = []byte("confidential")
		w.eventually(func(ctx context.Context) error {
			_, err := w.ann.PublishMsg(ctx, m)
			return err
		})
	}
	for _, name := range []string{"worker", "confidential", "billing--orders"} {
		w.durable(w.ann, "ORDERS", name)
	}
	w.deadLetter(w.ann, "ORDERS@us-east", "worker")
	return w
}

func (w *teamDeployment) eventually(try func(context.Context) error) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, try)
}

func (w *teamDeployment) login(user, program string) jetstream.JetStream {
	return dial(w.t, w.nodes["us-east"].NATS(), nats.UserInfo(user, "secret"), nats.Name(program))
}

func (w *teamDeployment) durable(js jetstream.JetStream, stream, name string) (c jetstream.Consumer) {
	w.t.Helper()
	w.eventually(func(ctx context.Context) (err error) {
		c, err = js.CreateOrUpdateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: name, MaxDeliver: 5})
		return err
	})
	return c
}

// deadLetter makes the first message of a stream a dead letter of the group.
func (w *teamDeployment) deadLetter(js jetstream.JetStream, stream, name string) {
	w.t.Helper()
	w.eventually(func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		response, err := js.Conn().RequestWithContext(ctx, group.DeadLetterSubject(stream, name), []byte(`{"offset":1,"deliveries":1}`))
		if err == nil && len(response.Data) > 0 {
			err = errors.New(string(response.Data))
		}
		return err
	})
}

// shopState describes shop's logs, the consumers on them, and its groups.
func (w *teamDeployment) shopState() (state string) {
	w.t.Helper()
	n, js := w.nodes["us-east"], w.client("us-east")
	w.eventually(func(ctx context.Context) error {
		state = ""
		for _, log := range []geo.LogName{"ORDERS", "ORDERS-DLQ", "ORDERS-LATER"} {
			entries, err := n.Held(ctx, geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: "us-east"})
			if err != nil {
				return err
			}
			for _, e := range entries {
				state += fmt.Sprintf("%s/%d %s\n", log, e.Offset, e.Subject)
			}
		}
		pending, err := n.Backend().Later(ctx, "ORDERS-LATER@us-east/1", 1)
		if err != nil {
			return err
		}
		state += fmt.Sprintln("pending:", len(pending.Messages))
		for _, name := range []string{"worker", "confidential", "billing--orders"} {
			c, err := js.Consumer(ctx, "ORDERS@us-east", name)
			if err != nil {
				return err
			}
			info := c.CachedInfo()
			state += fmt.Sprintln(name, n.Definition(name).Revision, info.Delivered.Consumer, info.AckFloor.Stream, info.Config.MaxDeliver)
		}
		return nil
	})
	return state
}

// send makes an HTTP request as a user. A request with a body is an operation.
func (w *teamDeployment) send(user, path, body string) (status int, response string) {
	w.t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(w.t.Context(), method, w.nodes["us-east"].Admin()+path, strings.NewReader(body))
	if err != nil {
		w.t.Fatal(err)
	}
	request.SetBasicAuth(user, "secret")
	request.Header.Set("Geomq-Verb", "1")
	request.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		w.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text)
}

func (w *teamDeployment) do(user string, op api.Operation) error {
	c, err := apiclient.Login{User: user, Password: "secret"}.Client(w.nodes["us-east"].Admin(), nil)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Do(w.t.Context(), op, func(api.Step) {})
	return err
}

func TestTeamCannotReachAnotherTeam(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	before := w.shopState()
	for _, probe := range []struct {
		name string
		run  func(*testing.T, *teamDeployment)
	}{{"routes", probeRoutes}, {"subjects", probeSubjects}, {"request codes", probeRequestCodes}} {
		t.Run(probe.name, func(t *testing.T) {
			probe.run(t, w)
			if after := w.shopState(); after != before {
				t.Errorf("team pay changed shop's objects from\n%s\nto\n%s", before, after)
				before = after
			}
		})
	}
	checkOwnerIsServed(t, w)
}

// The classes of HTTP routes. Patterns are relative to /api/v1/ unless they begin with a slash.
var (
	// publicRoutes hold no data, or are open to everybody by design.
	publicRoutes = strings.Fields("/healthz /readyz /login /{$}")
	// roleRoutes are refused to a user without a role.
	roleRoutes = strings.Fields(`/ /metrics /debug/pprof/{name} status desk lags links digests digests/copy ledger ledger/entry events reach durables/{name} logs/kept later/backlog
		backup backup/stream backup/messages do/backup/done do/ledger/republish do/failover do/failback do/drill do/broker/drain do/broker/evacuate do/broker/remove
		do/log/purge do/log/delete do/log/repair do/log/admit do/log/accept-loss do/log/even do/log/queues do/log/retire do/log/remove do/log/take
		do/link/accept-gap do/link/pause do/link/set do/bucket/create do/bucket/move do/bucket/delete
		do/region/promote do/region/drain do/region/rebuild do/region/open do/region/add do/region/remove
		do/group/republish-dead do/group/accept-loss do/group/create do/group/adopt do/group/delete`)
	// teamReads have requests whose responses show shop's objects to shop.
	teamReads = map[string][]string{
		"self":                       {"self"},
		"regions":                    {"regions", "regions?scope=all"},
		"logs":                       {"logs", "logs?scope=all"},
		"catalog":                    {"catalog", "catalog?region=eu-west"},
		"clients":                    {"clients"},
		"groups":                     {"groups"},
		"groups/{name}/history":      {"groups/worker/history"},
		"groups/{name}/dead-letters": {"groups/worker/dead-letters"},
		"groups/{name}/members":      {"groups/worker/members", "groups/worker/members?region=eu-west"},
		"later":                      {"later", "later?log=ORDERS-LATER@us-east/1"},
		"messages":                   {"messages?stream=ORDERS@us-east", "messages?stream=ORDERS@us-east&region=eu-west"},
		"trace":                      {"trace?stream=ORDERS@us-east&id=first"},
		"entries/{stream}/{offset}":  {"entries/ORDERS@us-east/1", "entries/ORDERS-DLQ@us-east/1", "entries/ORDERS-LATER@us-east/1"},
	}
	// teamOperations have operations that shop may run. They are dry runs for shop, so that its objects stay as they are.
	teamOperations = map[string]func(dry bool) api.Operation{
		"do/message/publish": func(dry bool) api.Operation {
			return api.PublishRequest{Region: "us-east", Subject: "orders.forged", DryRun: dry}
		},
		"do/later/drop": func(dry bool) api.Operation {
			return api.DropDelayedRequest{Log: "ORDERS-LATER@us-east", Offset: 1, DryRun: dry}
		},
		"do/group/reset": func(dry bool) api.Operation {
			return api.ResetGroupRequest{Name: "worker", Now: true, DryRun: dry}
		},
		"do/group/drop-dead": func(dry bool) api.Operation {
			return api.DropDeadRequest{Name: "worker", Log: "ORDERS-DLQ@us-east", Offset: 1, DryRun: dry}
		},
		"do/group/retry-dead": func(dry bool) api.Operation {
			return api.RetryDeadRequest{Name: "worker", Region: "us-east", DryRun: dry}
		},
	}
)

func probeRoutes(t *testing.T, w *teamDeployment) {
	for _, pattern := range w.nodes["us-east"].Routes() {
		route := strings.TrimPrefix(pattern, "/api/v1/")
		switch {
		case slices.Contains(publicRoutes, route):
		case slices.Contains(roleRoutes, route):
			path, body := strings.Replace(pattern, "{name}", "worker", 1), ""
			if route == "/" {
				path = "/unknown"
			}
			if strings.HasPrefix(route, "do/") {
				body = "{}"
			}
			if status, response := w.send("bob", path, body); status != http.StatusForbidden || leak(path, response) != "" {
				t.Errorf("%s: %d %s", path, status, response)
			}
		case teamReads[route] != nil:
			for _, path := range teamReads[route] {
				w.eventually(func(context.Context) error {
					if status, response := w.send("ann", "/api/v1/"+path, ""); status != http.StatusOK {
						return fmt.Errorf("%s fails even for its owner: %d %s", path, status, response)
					}
					return nil
				})
				if _, response := w.send("bob", "/api/v1/"+path, ""); leak(path, response) != "" {
					t.Errorf("%s shows shop's objects: %s", path, response)
				}
			}
		case teamOperations[route] != nil:
			if err := w.do("ann", teamOperations[route](true)); err != nil {
				t.Errorf("%s fails even for its owner: %v", route, err)
			}
			op := teamOperations[route](false)
			err := w.do("bob", op)
			refused := errors.Is(err, api.ErrForbidden) || errors.Is(err, api.ErrNotFound)
			if !refused || leak(fmt.Sprint(op), err.Error()) != "" {
				t.Errorf("%s on shop's objects: %v", route, err)
			}
		default:
			t.Errorf("the route %s has no class; decide what a team may do with it, and add it to a table of this test", pattern)
		}
	}
}

// The classes of subjects, as prefixes. The longest prefix decides.
var (
	// internalSubjects cannot be reached from a team's account.
	internalSubjects = strings.Fields(`geomq.batch. geomq.store. geomq.r. geomq.j. geomq.seal. geomq.q. geomq.l. geomq.open geomq.ask geomq.tell geomq.put. geomq.tcp. geomq.inbox.
		geomq.consumers. geomq.control. geomq.heard. geomq.read. geomq.recovered. geomq.rocketmq. geomq.later. geomq.later-peer. geomq.judged. geomq.teams. geomq.protected. geomq.virtual. geomq.to. geomq.of.
		GEOMQ.API.ACK GEOMQ.API.CONFIRM. GEOMQ.API.FETCH. GEOMQ.API.PUBLISH. GEOMQ.API.WITHHELD. GEOMQ.API.JOINED. GEOMQ.NEXT. GEOMQ.Q.
		orders. later.orders. dead-letters. _INBOX. $SYS. $JSC. $NRG.`)
	// teamSubjects may be reached, and must refuse requests for other teams' logs. The values are the bodies of requests.
	teamSubjects = map[string]string{
		batch.Subject:                      string(batch.AppendMessages(nil, []batch.Message{{Subject: []byte("orders.forged")}})),
		"geomq.confirm.":                   "1",
		"geomq.fetch.":                     `{"batch":1,"expires":"100ms"}`,
		"GEOMQ.API.GIVEUP.":                `{"offset":2,"deliveries":1}`,
		"GEOMQ.API.BROKENOFF.":             "1",
		"GEOMQ.API.RETURN.":                "$JS.ACK.ORDERS@us-east.worker.1.1.1.1.0",
		"$JS.":                             "",
		"$JS.ACK.":                         "+ACK",
		"$JS.API.DIRECT.GET.":              `{"seq":1}`,
		"$JS.API.STREAM.MSG.":              `{"seq":1}`,
		"$JS.API.CONSUMER.CREATE.":         `{"stream_name":"STREAM","config":{"durable_name":"worker","ack_policy":"explicit"}}`,
		"$JS.API.CONSUMER.DURABLE.CREATE.": `{"stream_name":"STREAM","config":{"durable_name":"worker","ack_policy":"explicit"}}`,
	}
	// ownSubjects concern the team's own topics or account, or no object at all.
	ownSubjects = strings.Fields(`payments. later.payments. _R_. GEOMQ.API.WELL. GEOMQ.API.RIGHTS
		$SYS.REQ.USER.INFO $SYS.REQ.ACCOUNT.PING. $SYS.REQ.SERVER.PING.CONNZ ` + schedule.CheckPrefix)
)

// shopObjects replace the wildcards of a subject.
var shopObjects = []string{
	"worker", "ORDERS", "ORDERS.worker", "ORDERS@us-east", "ORDERS@us-east.worker", "ORDERS@us-east.worker.1.1.1.1.0",
	"ORDERS-DLQ@us-east", "ORDERS-DLQ@us-east.worker", "ORDERS-LATER@us-east",
}

// longestPrefix returns the longest of prefixes with which subject begins, or "".
func longestPrefix(subject string, prefixes []string) (longest string) {
	for _, prefix := range prefixes {
		if strings.HasPrefix(subject, prefix) && len(prefix) > len(longest) {
			longest = prefix
		}
	}
	return longest
}

// jetStreamEndpoints returns the API subjects in the source of nats-server, which serves them all with one subscription.
func jetStreamEndpoints(t *testing.T) (all []string) {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/nats-io/nats-server/v2").Output()
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(dir)), "server", "jetstream_api.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`"(\$JS\.API\.[A-Z.*>%s]+)"`).FindAllSubmatch(source, -1) {
		all = append(all, strings.ReplaceAll(string(match[1]), "%s", "*"))
	}
	if !slices.Contains(all, "$JS.API.STREAM.PURGE.*") {
		t.Fatalf("the endpoints of nats-server were not found: %q", all)
	}
	return all
}

// servedSubjects returns the subjects of all subscriptions on the broker, with shop's objects in place of wildcards.
func servedSubjects(t *testing.T, w *teamDeployment) (all []string) {
	patterns, err := w.nodes["us-east"].Broker().Subscriptions()
	if err != nil {
		t.Fatal(err)
	}
	outbox := regexp.MustCompile(`^geomq\.of\.[^.]+\.`)
	for _, pattern := range patterns {
		if outbox.MatchString(pattern) { // a team publishes it without that prefix
			patterns = append(patterns, outbox.ReplaceAllString(pattern, ""))
		}
	}
	for _, pattern := range append(patterns, jetStreamEndpoints(t)...) {
		wildcard := strings.IndexAny(pattern, "*>")
		if wildcard < 0 {
			all = append(all, pattern)
			continue
		}
		for _, object := range shopObjects {
			all = append(all, pattern[:wildcard]+object)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func probeSubjects(t *testing.T, w *teamDeployment) {
	prefixes := slices.Concat(internalSubjects, ownSubjects)
	for prefix := range teamSubjects {
		prefixes = append(prefixes, prefix)
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	for _, subject := range servedSubjects(t, w) {
		class := longestPrefix(subject, prefixes)
		if class == "" {
			t.Errorf("the subject %s has no class; decide what a team may do with it, and add it to a table of this test", subject)
			continue
		}
		stream, _, _ := strings.Cut(subject[len(class):], ".")
		body := strings.Replace(teamSubjects[class], "STREAM", stream, 1)
		if slices.Contains(internalSubjects, class) {
			if _, err := w.bob.Conn().Request(subject, nil, startTimeout); !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("%s can be reached from a team's account: %v", subject, err)
			}
			continue
		}
		probes.Go(func() {
			response, err := w.bob.Conn().Request(subject, []byte(body), 2*time.Second)
			if err != nil { // some refusals are silent; shopState shows whether the request had an effect
				return
			}
			text := fmt.Sprint(response.Subject, response.Header, string(response.Data))
			namesShop := strings.Contains(subject, "ORDERS") && !slices.Contains(ownSubjects, class)
			refused := strings.Contains(text, `"error"`) || strings.Contains(text, "may not") || response.Header.Get("Status") != ""
			asked := subject
			if class == batch.Subject { // its body has the subject
				asked = body
				namesShop = true
			}
			if leak(asked, text) != "" || (namesShop && !refused) {
				t.Errorf("%s was answered: %s", subject, text)
			}
		})
	}
	probes.Wait()

	for _, decision := range []string{schedule.CommitHeader, schedule.DropHeader} { // sent to a topic that pay may use
		m := &nats.Msg{Subject: "later.payments.confidential.3", Header: nats.Header{decision: {"ORDERS-LATER@us-east/1"}}}
		if _, err := w.bob.PublishMsg(t.Context(), m); err == nil {
			t.Errorf("%s of shop's pending message was accepted", decision)
		}
	}
}

// signedClient is a RocketMQ client with the access key of a user.
type signedClient struct {
	*remotingClient
	user string
}

func (w *teamDeployment) rocketMQ(user string) signedClient {
	return signedClient{w.remoting("us-east"), user}
}

func (c signedClient) request(code int, fields remoting.Fields, body string) *remoting.Command {
	c.t.Helper()
	signed := remoting.Fields{"AccessKey": c.user}
	maps.Copy(signed, fields)
	signed["Signature"] = (&remoting.Command{Fields: signed, Body: []byte(body)}).Signature("secret")
	response, err := c.try(code, signed, body)
	if err != nil {
		c.t.Fatalf("request %d of %s: %v", code, c.user, err)
	}
	return response
}

// receive returns the next request from the listener that has the code.
func (c signedClient) receive(code int) *remoting.Command {
	c.t.Helper()
	_ = c.conn.SetDeadline(time.Now().Add(startTimeout))
	for {
		command, size, err := remoting.ReadHeader(c.r)
		if err == nil {
			command.Body = make([]byte, size)
			_, err = io.ReadFull(c.r, command.Body)
		}
		if err != nil {
			c.t.Fatalf("%s did not receive request %d: %v", c.user, code, err)
		}
		if command.Code == code && command.Flag&remoting.FlagResponse == 0 {
			return command
		}
	}
}

// The classes of RocketMQ request codes.
var (
	// routingCodes reveal only whether a topic exists and where, as Route does without an access key.
	routingCodes = strings.Fields("Route ClusterInfo QueryAssignment UpdateTopic TopicConfig")
	// toolCodes are those of mqadmin, which TestRocketMQToolsAreLimitedToTheTeam covers. They must show no contents here.
	toolCodes = strings.Fields("QueryMessage ViewMessage ConsumerConnection ResetOffset UpdateGroup DeleteGroup DeleteTopic DeleteRoute")
	// connectionCodes concern only the state of the client's own connection, or are limited to what the team may see.
	connectionCodes = strings.Fields(`Heartbeat Unregister ConsumerList CheckConfig LockQueues UnlockQueues UpdateOffset ConsumersChanged
		TopicList ConsumeStats GroupsOfTopic DeleteSetting BrokerStatus BrokerRates`)
	// refusedCodes must fail for shop's objects. The listener itself sends CheckTransaction and PushReply; see
	// TestRocketMQChecksOnlyTheTeamsTransactions and TestRocketMQRepliesNeedTheRightToReadRequests.
	refusedCodes = strings.Fields(`SendMessage SendMessageV2 SendBatch SendReply SendReplyV2 EndTransaction RecallMessage SendBack
		PullMessage LitePull QueryOffset MinOffset MaxOffset SearchOffset TopicStats CheckTransaction PushReply`)
)

// requestCodes returns the request codes that package remoting declares, by name.
func requestCodes(t *testing.T) map[string]int {
	source, err := os.ReadFile("messaging/rocketmq/remoting/codes.go")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(source), "// Request codes.")
	block, _, _ = strings.Cut(block, "\n)")
	codes := map[string]int{}
	for _, match := range regexp.MustCompile(`(\w+) += (\d+)`).FindAllStringSubmatch(block, -1) {
		codes[match[1]], _ = strconv.Atoi(match[2])
	}
	if codes["Route"] != remoting.Route {
		t.Fatalf("the request codes were not found: %v", codes)
	}
	return codes
}

// askForShopsObjects sends a request as a user, with the fields of all request codes naming shop's objects.
func (w *teamDeployment) askForShopsObjects(user string, code int) *remoting.Command {
	const handle = "ORDERS-LATER@us-east/1/later.orders.confidential.3"
	fields := remoting.Fields{
		"topic": "orders", "consumerGroup": "billing", "group": "billing", "producerGroup": "checkout",
		"queueOffset": "1", "maxMsgNums": "1", "sysFlag": "0", "subscription": "*", "offset": "1",
		"transactionId": handle, "commitOrRollback": strconv.Itoa(remoting.TransactionUndo),
		"recallHandle": base64.URLEncoding.EncodeToString([]byte("v1 orders us-east 0 " + handle)),
	}
	body := `{"clientID":"prober","topic":"orders","consumerGroup":"billing","mqSet":[],
		"consumerDataSet":[{"groupName":"billing","subscriptionDataSet":[{"topic":"orders","subString":"*"}]}]}`
	c := w.rocketMQ(user)
	c.request(remoting.Heartbeat, nil, body)
	switch code {
	case remoting.SendReply, remoting.SendReplyV2:
		w.rocketMQ("ann").request(remoting.Heartbeat, nil, `{"clientID":"shop-client"}`)
		fields["properties"] = "REPLY_TO_CLIENT\x01ann/shop-client\x02"
	case remoting.SendBatch: // one message: its size, magic number, checksum, flag, body and properties
		body = "\x00\x00\x00\x17" + strings.Repeat("\x00", 12) + "\x00\x00\x00\x01x" + "\x00\x00"
	}
	return c.request(code, fields, body)
}

// checkOwnerIsServed shows that probeRequestCodes is refused for lack of rights, and not for malformed requests.
func checkOwnerIsServed(t *testing.T, w *teamDeployment) {
	codes := requestCodes(t)
	for _, name := range refusedCodes {
		switch code := codes[name]; code {
		case remoting.CheckTransaction, remoting.PushReply: // no client may send these
		case remoting.SendBack: // it applies only to a message that the same connection has pulled
		default:
			if response := w.askForShopsObjects("ann", code); response.Code != remoting.Success {
				t.Errorf("%s fails even for its owner: %+v", name, response)
			}
		}
	}
}

func probeRequestCodes(t *testing.T, w *teamDeployment) {
	for name, code := range requestCodes(t) {
		if !slices.Contains(slices.Concat(routingCodes, toolCodes, connectionCodes, refusedCodes), name) {
			t.Errorf("the request code %s has no class; decide what a team may do with it, and add it to a table of this test", name)
			continue
		}
		if slices.Contains(routingCodes, name) {
			continue
		}
		response := w.askForShopsObjects("bob", code)
		served := response.Code == remoting.Success || response.Code == remoting.NoNewMessage
		shown := string(response.Body)
		switch {
		case served && slices.Contains(refusedCodes, name):
			t.Errorf("%s was served: %+v", name, response)
		case slices.Contains(toolCodes, name) && !strings.Contains(shown, "confidential"): // they may repeat the topic
		case strings.Contains(shown, "orders") || strings.Contains(shown, "confidential"):
			t.Errorf("%s shows shop's objects: %s", name, shown)
		case !served && name == "ConsumeStats":
			t.Errorf("%s reveals that shop's group exists: %s", name, response.Remark)
		}
	}
}

func TestTeamsKeepTheSameDurableName(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	before := w.shopState()
	if _, err := w.bob.Publish(t.Context(), "payments.card", []byte("paid")); err != nil {
		t.Fatal(err)
	}
	worker := w.durable(w.bob, "PAYMENTS", "worker")
	consume := func(ctx context.Context) error {
		m, err := worker.Next(jetstream.FetchMaxWait(time.Second))
		if err != nil {
			return err
		}
		if string(m.Data()) != "paid" {
			t.Errorf("pay received %q", m.Data())
		}
		return m.DoubleAck(ctx)
	}
	w.eventually(consume)

	// The name of pay's group has its log appended, because shop's group was created first.
	const name = "worker-PAYMENTS"
	w.deadLetter(w.bob, "PAYMENTS@us-east", name)
	for _, op := range []api.Operation{api.RetryDeadRequest{Name: name, Region: "us-east"}, api.ResetGroupRequest{Name: name, Beginning: true}} {
		w.eventually(func(context.Context) error { return w.do("bob", op) })
		w.eventually(consume)
	}
	if _, response := w.send("bob", "/api/v1/groups", ""); !strings.Contains(response, name) || leak("", response) != "" {
		t.Errorf("pay's groups: %s", response)
	}
	if _, response := w.send("ann", "/api/v1/groups", ""); strings.Contains(response, "PAYMENTS") {
		t.Errorf("shop's groups: %s", response)
	}
	if after := w.shopState(); after != before {
		t.Errorf("team pay changed shop's objects from\n%s\nto\n%s", before, after)
	}
}

// The dead letters of a deleted group remain, and another team may reuse its name.
func TestTeamRetriesOnlyTheDeadLettersOfItsOwnLogs(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	w.mustExecute("us-east", api.DeleteGroupRequest{Name: "worker"})
	w.durable(w.bob, "PAYMENTS", "worker")
	if _, err := w.bob.Publish(t.Context(), "payments.card", nil); err != nil {
		t.Fatal(err)
	}
	w.deadLetter(w.bob, "PAYMENTS@us-east", "worker")
	w.eventually(func(context.Context) error {
		return w.do("bob", api.RetryDeadRequest{Name: "worker", Region: "us-east"})
	})
	letters, err := w.nodes["us-east"].Backend().DeadLetters(t.Context(), "worker", 10)
	if err != nil || len(letters) != 1 || letters[0].Log != "ORDERS-DLQ@us-east" {
		t.Errorf("the dead letters are %+v, %v; want only that of shop", letters, err)
	}
}

func TestTeamResetsASharedGroupOnlyOnItsOwnLogs(t *testing.T) {
	t.Parallel()
	withTeam := withUsers(t, `
unlisted: allow
teams: [{name: pay, read: [CARDS], groups: [audit], create_groups: true}]
users: [{name: bob, password: %s, team: pay}]`)
	w := &teamDeployment{deployment: newDeployment(t, func(c *configs.Config) {
		withTeam(c)
		c.Logs = []configs.Log{{Name: "CARDS", Topics: []geo.Topic{"money.cards.>"}}, {Name: "LOANS", Topics: []geo.Topic{"money.loans.>"}}}
	}, "us-east")}
	w.mustExecute("us-east", api.CreateGroupRequest{Name: "audit", Topic: "money.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 10})
	w.eventually(func(context.Context) error { return w.do("bob", api.ResetGroupRequest{Name: "audit", Now: true}) })
	g := w.nodes["us-east"].Definition("audit")
	for part, want := range map[group.Part]bool{"CARDS@us-east": true, "CARDS@tokyo": true, "LOANS@us-east": false, "LOANS@tokyo": false} {
		if reset := g.Start(part) != (group.Start{Life: g.Life}); reset != want {
			t.Errorf("%s was reset: %t; the group has the starts %+v", part, reset, g.Starts)
		}
	}
}

// awaitInterest waits until the broker of responder knows the inbox of requester. Both must be in the same account.
func awaitInterest(t *testing.T, requester, responder *nats.Conn) {
	t.Helper()
	subject := nats.NewInbox()
	must.Get(responder.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := requester.Request(subject, nil, time.Second)
		return err
	})
}

// In a cluster, a team's broker, the broker that relays its request and the log's leader may all differ.
func TestTeamRequestsAreRelayedInACluster(t *testing.T) {
	t.Parallel()
	cluster, brokers := newCluster(t, withUsers(t, twoTeams))
	w := &teamDeployment{deployment: cluster}
	for i, name := range brokers {
		ann := dial(t, w.nodes[name].NATS(), nats.UserInfo("ann", "secret"))
		if i == 0 {
			w.eventually(func(ctx context.Context) error {
				_, err := ann.Publish(ctx, "orders.card.1", nil, jetstream.WithMsgID("first"))
				return err
			})
			w.durable(ann, "ORDERS", "worker")
		}
		w.deadLetter(ann, "ORDERS@us-east", "worker")
		bob := dial(t, w.nodes[name].NATS(), nats.UserInfo("bob", "secret"))
		// Each account has its own route, so a first request can overtake the subscription to its inbox, and get no reply.
		for _, other := range brokers {
			awaitInterest(t, bob.Conn(), dial(t, w.nodes[other].NATS(), nats.UserInfo("bob", "secret")).Conn())
		}
		for subject, body := range map[string]string{group.DeadLetterSubject("ORDERS@us-east", "worker"): `{"offset":1}`, confirm.Subject("ORDERS@us-east"): "1"} {
			response, err := bob.Conn().Request(subject, []byte(body), startTimeout)
			if err != nil || !strings.Contains(string(response.Data), "team pay may n") {
				t.Errorf("%s at %s: %+v, %v", subject, name, response, err)
			}
		}
	}
}

func TestConfirmationsDependOnTheRightsToTheLog(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	ask := func(js jetstream.JetStream, stream string) (answer confirm.Answer) {
		t.Helper()
		response, err := js.Conn().Request(confirm.Subject(stream), []byte(`{"offset":1,"timeout":"20s"}`), startTimeout)
		if err == nil {
			err = json.Unmarshal(response.Data, &answer)
		}
		if err != nil {
			t.Fatal(err)
		}
		return answer
	}
	if answer := ask(w.ann, "ORDERS@us-east"); !answer.Confirmed || answer.Digest == "" || answer.Regions[0].End == 0 {
		t.Errorf("a team that reads the log got %+v", answer)
	}
	for _, stream := range []string{"ORDERS@us-east", "ORDERS-LATER@us-east"} {
		if answer := ask(w.login("fay", "feed app"), stream); !answer.Confirmed || answer.Count() != 1 || answer.Digest != "" || answer.Regions[0].End != 0 {
			t.Errorf("%s: a team that only publishes got %+v", stream, answer)
		}
		if answer := ask(w.bob, stream); !answer.Mistaken || answer.Confirmed || len(answer.Regions) > 0 {
			t.Errorf("%s: a team without rights got %+v", stream, answer)
		}
	}
}

func TestRocketMQChecksOnlyTheTeamsTransactions(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	const heartbeat = `{"clientID":"c","producerDataSet":[{"groupName":"checkout"}]}`
	begin := func(js jetstream.JetStream, subject, body string) (position string) {
		header := nats.Header{"Nats-Msg-Id": {"guessable"}, schedule.DeliverOn: {schedule.OnCommit}, schedule.Producer: {"checkout"}}
		w.eventually(func(ctx context.Context) error {
			ack, err := js.PublishMsg(ctx, &nats.Msg{Subject: schedule.Before + subject, Header: header, Data: []byte(body)})
			if err == nil {
				position = fmt.Sprintf("%s/%d", ack.Stream, ack.Sequence)
			}
			return err
		})
		return position
	}
	shops, own := begin(w.ann, "orders.card.1", "confidential"), begin(w.bob, "payments.card.1", "own")
	bob := w.rocketMQ("bob")
	bob.request(remoting.Heartbeat, nil, heartbeat)

	// The listener subscribes to checks asynchronously.
	w.eventually(func(context.Context) error {
		if _, err := w.bob.Conn().Request(schedule.CheckSubject("checkout"), nil, 100*time.Millisecond); errors.Is(err, nats.ErrNoResponders) {
			return err
		}
		return nil
	})
	// Checks are handled in order, so the last one, which has a distinctive count, shows that the others were handled.
	for _, check := range []client.TransactionCheck{
		{Message: shops, Subject: "orders.card.1", ID: "guessable"},
		{Message: shops, Subject: "payments.card.1", ID: "guessable"},
		{Message: own, Subject: "payments.card.1", ID: "guessable", Times: 998},
	} {
		text, _ := json.Marshal(check)
		if err := w.bob.Conn().Publish(schedule.CheckSubject("checkout"), text); err != nil {
			t.Fatal(err)
		}
	}
	for last := false; !last; {
		message := string(bob.receive(remoting.CheckTransaction).Body)
		if strings.Contains(message, "confidential") {
			t.Errorf("pay received shop's transaction: %q", message)
		}
		last = strings.Contains(message, "TRANSACTION_CHECK_TIMES\x01999")
	}
}

func TestRocketMQRepliesNeedTheRightToReadRequests(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	// Team pay claims the ID of feed's client before that client connects.
	bob, fay := w.rocketMQ("bob"), w.rocketMQ("fay")
	bob.request(remoting.Heartbeat, nil, `{"clientID":"feed-client"}`)
	if response := fay.request(remoting.SendMessageV2, remoting.Fields{"b": "orders", "i": "REPLY_TO_CLIENT\x01feed-client\x02"}, "question"); response.Code != remoting.Success {
		t.Fatalf("send a request: %+v", response)
	}
	ann := w.rocketMQ("ann")
	var requester []string
	w.eventually(func(context.Context) error {
		pulled := ann.request(remoting.PullMessage, remoting.Fields{
			"consumerGroup": "own", "topic": "orders", "queueOffset": "3", "maxMsgNums": "1", "sysFlag": "4", "subscription": "*",
		}, "")
		if requester = regexp.MustCompile("REPLY_TO_CLIENT\x01[^\x02]*").FindAllString(string(pulled.Body), 1); requester == nil {
			return fmt.Errorf("pulled %+v", pulled)
		}
		return nil
	})
	reply := remoting.Fields{"b": "us-east_REPLY_TOPIC", "i": requester[0] + "\x02"}
	if response := bob.request(remoting.SendReplyV2, reply, "forged"); response.Code == remoting.Success {
		t.Fatal("a team that cannot read the request was allowed to reply")
	}
	if response := ann.request(remoting.SendReplyV2, reply, "answer"); response.Code != remoting.Success {
		t.Fatalf("reply: %+v", response)
	}
	if got := string(fay.receive(remoting.PushReply).Body); got != "answer" {
		t.Errorf("the requester received %q", got)
	}
}

func TestDelayedListDoesNotRevealAnotherTeamsLog(t *testing.T) {
	t.Parallel()
	w := newTeamDeployment(t)
	status, response := w.send("bob", "/api/v1/later?log=ORDERS", "")
	unknownStatus, unknownResponse := w.send("bob", "/api/v1/later?log=UNKNOWN", "")
	if status != unknownStatus || response != unknownResponse {
		t.Errorf("another team's log gives %d %s, but an unknown log gives %d %s", status, response, unknownStatus, unknownResponse)
	}
}
