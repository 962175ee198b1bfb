//go:build slow && integration

package apiserver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/crypto/bcrypt"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/admin/apiserver"
	"geomq/internal/node"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/dev"
	"geomq/internal/tool/lab"
)

const (
	consoleUsers = `unlisted: refuse
users:
  - {name: ann, admin: admin, password: %s}
  - {name: bob, team: shop, password: %[1]s}
teams:
  - {name: shop, publish: [orders.>], read: [ORDERS], groups: [BILLING, SHIPPING], create_groups: true}
`
	markup = `<img/src=x/onerror=document.title='taken'>`
)

// shop is a deployment of three regions. The team shop owns the log ORDERS and may not read PAYROLL.
type shop struct {
	t       *testing.T
	nodes   map[geo.Region]*node.Node
	clients map[geo.Region]jetstream.JetStream
	orders  int
}

func newShop(t *testing.T) *shop {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	must.NoError(t, err)
	users := filepath.Join(t.TempDir(), "users.yaml")
	must.NoError(t, os.WriteFile(users, fmt.Appendf(nil, consoleUsers, hash), 0o600))
	s := &shop{t: t, nodes: map[geo.Region]*node.Node{}, clients: map[geo.Region]jetstream.JetStream{}}
	runners := map[geo.Region]*dev.Runner{}
	for _, c := range testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}) {
		c.UsersFile, c.Gossip.Key = users, "MDEyMzQ1Njc4OWFiY2RlZg=="
		c.Logs = []configs.Log{
			{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Later: 24 * time.Hour, Retention: configs.Retention{MaxAge: 7 * 24 * time.Hour}},
			{Name: "PAYROLL", Topics: []geo.Topic{"payroll.>"}, Queues: 2},
		}
		c.FillDefaults()
		runner := dev.Start(context.Background(), c, node.Options{Version: "test"})
		t.Cleanup(func() { runner.Stop() })
		runners[c.Region] = runner
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for region, runner := range runners {
		s.nodes[region], err = runner.AwaitReady(ctx)
		must.NoError(t, err)
		s.clients[region] = s.connect(region, "ann", "checkout")
	}
	s.do(api.CreateBucketRequest{Bucket: "prices", Home: "us-east", History: 5})
	for _, name := range []string{"BILLING", "SHIPPING"} {
		s.do(api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxDeliver: 3, MaxAckPending: 100})
	}
	s.do(api.CreateGroupRequest{Name: "SALARIES", Topic: "payroll.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 100})
	return s
}

// payroll returns the stream of one of PAYROLL's queues.
func payroll(queue geo.Queue) string {
	return geo.CommitLog{Log: "PAYROLL", Queue: queue, Origin: "us-east"}.Stream()
}

func (s *shop) connect(region geo.Region, user, name string) jetstream.JetStream {
	nc, err := nats.Connect(s.nodes[region].NATS(), nats.UserInfo(user, "secret"), nats.Name(name))
	must.NoError(s.t, err)
	s.t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	must.NoError(s.t, err)
	return js
}

func (s *shop) do(op api.Operation) {
	c, err := apiclient.Login{User: "ann", Password: "secret"}.Client(s.nodes["us-east"].Admin(), nil)
	must.NoError(s.t, err)
	testkit.Await(s.t, time.Minute, func(ctx context.Context) error {
		_, err := c.Do(ctx, op, func(api.Step) {})
		return err
	})
}

func (s *shop) url(user, fragment string) string {
	return "http://" + user + ":secret@" + strings.TrimPrefix(s.nodes["us-east"].Admin(), "http://") + "/" + fragment
}

// publish takes the names and values of headers alternately.
func (s *shop) publish(region geo.Region, subject, body string, headers ...string) {
	s.t.Helper()
	m := &nats.Msg{Subject: subject, Data: []byte(body), Header: nats.Header{}}
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	_, err := s.clients[region].PublishMsg(s.t.Context(), m)
	must.NoError(s.t, err)
}

// publishOrders continues the ids order-1001, order-1002 and so on.
func (s *shop) publishOrders(region geo.Region, n int) {
	for range n {
		s.orders++
		id, event := 1000+s.orders, []string{"created", "paid", "created", "shipped", "paid"}[s.orders%5]
		body := fmt.Sprintf(`{"order":%d,"customer":"c-%d","total":%d.90,"currency":"EUR","items":["A-%d"]}`, id, id*7919%9973, id*37%400+9, id*13%90+10)
		s.publish(region, fmt.Sprintf("orders.%s.%d", event, id), body, "Nats-Msg-Id", fmt.Sprint("order-", id))
	}
}

// consume passes BILLING's next n messages of the region's log to handle.
func (s *shop) consume(region geo.Region, log string, n int, handle func(jetstream.Msg) error) {
	s.t.Helper()
	testkit.Await(s.t, 30*time.Second, func(ctx context.Context) error {
		consumer, err := s.clients[region].Consumer(ctx, log+"@"+string(region), "BILLING")
		for ; err == nil && n > 0; n-- {
			var m jetstream.Msg
			if m, err = consumer.Next(jetstream.FetchMaxWait(2 * time.Second)); err != nil {
				break
			}
			must.NoError(s.t, handle(m))
		}
		return err
	})
}

// deadLetter makes BILLING dead-letter its next n messages of the region's log.
func (s *shop) deadLetter(region geo.Region, n int, reason string) {
	s.t.Helper()
	s.consume(region, "ORDERS", n, func(m jetstream.Msg) error {
		meta, err := m.Metadata()
		must.NoError(s.t, err)
		request, err := json.Marshal(group.DeadLetterRequest{Offset: geo.Offset(meta.Sequence.Stream), Deliveries: 1, Reason: reason})
		must.NoError(s.t, err)
		_, err = s.clients[region].Conn().Request("GEOMQ.API.GIVEUP.ORDERS@"+string(region)+".BILLING", request, 10*time.Second)
		must.NoError(s.t, err)
		return m.Ack()
	})
}

// console drives the page as a user would.
type console struct {
	apiserver.Browser
	t *testing.T
}

func quoted(text string) string {
	literal, _ := json.Marshal(text)
	return string(literal)
}

// shows waits until the element contains each text.
func (c console) shows(selector string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		c.Until("document.querySelector(" + quoted(selector) + ")?.innerText.includes(" + quoted(text) + ")")
	}
}

func (c console) lacks(selector, text string) {
	c.t.Helper()
	c.Until("document.querySelector(" + quoted(selector) + ")?.innerText.includes(" + quoted(text) + ") === false")
}

// press clicks the first link or button with the text, once it is enabled.
func (c console) press(selector, text string) {
	c.t.Helper()
	c.Until("[...document.querySelectorAll(" + quoted(selector+" :is(a,button)") + ")].some(e => e.innerText === " + quoted(text) + " && !e.disabled && (e.focus(), e.click(), true))")
}

// fill replaces the text of a field.
func (c console) fill(selector, text string) {
	c.t.Helper()
	c.Until("document.querySelector(" + quoted(selector) + ")")
	c.JS("{ const e = document.querySelector(" + quoted(selector) + "); e.focus(); e.select() }")
	c.Do("Input.insertText", map[string]any{"text": text})
}

func (c console) enter() {
	c.Do("Input.dispatchKeyEvent", map[string]any{"type": "keyDown", "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13})
}

func (c console) visit(fragment string) { c.JS("location.hash = " + quoted(fragment)) }

// apply checks the command of the open dialog, and runs its operation.
func (c console) apply(command string) {
	c.t.Helper()
	c.shows("#order", command, "Plan")
	c.press("#order", "Apply")
	c.Until("document.querySelector('#order h2').innerText === 'Progress' && document.querySelector('#order [role=status]').innerText")
	c.press("#order", "Close")
}

// With GEOMQ_SHOTS=1 this test replaces the console's screenshots in docs/images.
func TestSlowConsoleInBrowser(t *testing.T) {
	if _, err := exec.LookPath("chromium"); err != nil {
		t.Skip("there is no chromium")
	}
	s := newShop(t)
	s.publishOrders("us-east", 120)
	s.publishOrders("eu-west", 5)
	s.publish("us-east", "payroll.paid.7", "confidential")
	s.consume("us-east", "ORDERS", 120, jetstream.Msg.Ack)
	s.consume("eu-west", "ORDERS", 5, jetstream.Msg.Ack)
	run := func(name string, test func(console, *shop)) {
		t.Run(name, func(t *testing.T) {
			outer := s.t
			defer func() { s.t = outer }()
			s.t = t
			test(console{apiserver.Browse(t), t}, s)
		})
	}
	run("screenshots", takeScreenshots)
	for _, user := range []string{"ann", "bob"} {
		run(user+" finds a message by id", func(c console, s *shop) { findMessage(c, s, user) })
		run(user+" sees lag and retries dead letters", func(c console, s *shop) { retryDeadLetters(c, s, user) })
	}
	run("paging and following", browseMessages)
	run("stopping a search", stopSearch)
	run("operations", runOperations)
	run("user data stays text", showUserData)
	run("a team sees only its own", restrictTeam)
	run("phone", fitPhone)
}

func takeScreenshots(c console, s *shop) {
	dir := c.t.TempDir()
	if os.Getenv("GEOMQ_SHOTS") != "" {
		dir = filepath.Join("..", "..", "..", "docs", "images")
	}
	for language, name := range map[string]string{"en": "console.webp", "zh": "console.zh-CN.webp"} {
		c.Load(s.url("ann", "#messages?stream=ORDERS@us-east&open=ORDERS@us-east/117"), 1240, language, "light")
		c.Do("Emulation.setDeviceMetricsOverride", map[string]any{"width": 1240, "height": 1000, "deviceScaleFactor": 1, "mobile": false})
		c.Until("document.querySelectorAll('#message .tag.good').length === 4") // three regions and BILLING
		c.Shot(filepath.Join(dir, name))
	}
}

func findMessage(c console, s *shop, user string) {
	c.Load(s.url(user, "#messages?stream=ORDERS@us-east"), 1240, "en", "light")
	c.fill("[name=id]", "order-1123") // published in another region
	c.enter()
	c.shows("#message", "ORDERS@eu-west/3", `"order": 1123,`, "us-east: stored", "eu-west: stored", "ap-south: stored", "BILLING\nprocessed", "SHIPPING\nnot processed yet")
	c.Load(s.url(user, c.JS("location.hash").(string)), 1240, "en", "light") // as a bookmark
	c.shows("#message", `"order": 1123,`)
	c.fill("[name=id]", "order-0")
	c.enter()
	c.shows("#status", "No message has this id.")
}

func retryDeadLetters(c console, s *shop, user string) {
	c.Load(s.url(user, "#groups"), 1240, "en", "light")
	c.Until(`/SHIPPING.*falling behind/.test(document.getElementById("results")?.innerText)`) // it has no members
	c.press("#results", "BILLING")
	c.shows("#results .row", "up to date")
	s.publishOrders("us-east", 2)
	s.publishOrders("eu-west", 1)
	c.Until("document.querySelector('#results .big').innerText === '3'")
	c.Until(`/\t2\t[\d.]+ s\t/.test(document.querySelector('#results table').innerText)`) // the backlog and its age

	s.deadLetter("us-east", 2, "card declined "+markup)
	s.deadLetter("eu-west", 1, "unknown currency")
	c.press("#console", "Dead letters")
	c.shows("#status", "3 messages")
	c.shows("#results", "card declined "+markup)
	c.JS("document.querySelector('[data-open]').click()") // the team may not read ORDERS-DLQ, and gets the original
	c.shows("#message", `"currency": "EUR"`)
	c.JS("document.querySelector('[data-order*=\"DLQ@us-east\"]').click()")
	c.apply("geomq group dead-letters drop BILLING ORDERS-DLQ@us-east/")
	c.shows("#status", "2 messages")
	c.press("#status", "Retry all…")
	c.apply("geomq group dead-letters retry BILLING")
	c.shows("#results", "None.")
	s.consume("us-east", "ORDERS-DLQ", 1, jetstream.Msg.Ack)
	s.consume("eu-west", "ORDERS-DLQ", 1, jetstream.Msg.Ack)
}

func browseMessages(c console, s *shop) {
	offsets := func(want string) {
		c.t.Helper()
		c.Until("(rows => rows.length && `${rows[0].innerText} to ${rows.at(-1).innerText}`)([...document.querySelectorAll('#results tbody th')]) === " + quoted(want))
	}
	c.Load(s.url("ann", "#messages?stream=ORDERS@us-east&region=ap-south&before=101"), 1240, "en", "light")
	offsets("100 to 51")
	c.press("#results", "← Older")
	offsets("50 to 1")
	c.press("#results", "Newer →")
	offsets("51 to 100")
	c.fill("[name=start]", "2020-01-01 09:30")
	c.fill("[name=subject]", "orders.*.1007")
	c.enter()
	offsets("7 to 7")
	c.fill("[name=start]", "yesterday")
	c.enter()
	c.shows("#status", "Start at an offset")

	c.visit("#messages?stream=ORDERS@ap-south")
	c.press("#status", "Follow live")
	c.shows("#status", "Following live.")
	s.publish("ap-south", "orders.live", "first")
	c.shows("#results", "first")
	s.publish("ap-south", "orders.live", "second")
	offsets("2 to 1")
	c.press("#status", "Stop")
	c.shows("#status", "Stopped.")
}

func stopSearch(c console, s *shop) {
	const traces = `performance.getEntriesByType("resource").filter(r => r.name.includes("v1/trace")).length`
	c.Load(s.url("ann", "#messages?stream=ORDERS@us-east"), 1240, "en", "light")
	c.fill("[name=id]", "order-0")
	c.Do("Network.enable", map[string]any{})
	c.Do("Network.emulateNetworkConditions", map[string]any{"offline": false, "latency": 3000, "downloadThroughput": -1, "uploadThroughput": -1})
	c.enter()
	c.shows("#status", "Searching")
	c.press("#status", "Stop")
	c.shows("#status", "Stopped.")
	if n := c.JS(traces).(float64); n >= 3 {
		c.t.Errorf("the search made %v requests, one for each origin or more", n)
	}
}

func runOperations(c console, s *shop) {
	c.Load(s.url("bob", "#messages?stream=ORDERS@us-east"), 1240, "en", "light")
	c.press("#console", "Publish…")
	c.fill("#headers", "no colon")
	c.shows("#order", "Write each header as Name: value")
	c.fill("#headers", "Source: the console")
	c.fill("#body", "it's $HOME")
	c.apply(`geomq pub orders.test 'it'\''s $HOME' --region us-east --header 'Source:the console'`)
	c.shows("#results", "it's $HOME")

	s.publish("us-east", "later.orders.unpaid.1001", "reminder", "Deliver-After", "30m")
	c.press("#nav", "Delayed")
	c.shows("#results", "orders.unpaid.1001")
	c.press("#results", "Recall…")
	c.apply("geomq delayed drop ORDERS-LATER@us-east/")
	c.shows("#results", "None.")

	c.visit("#groups?group=BILLING")
	c.press("#console", "Reset to a time…")
	c.shows("#order", "Type BILLING to confirm")
	c.fill("#typed", "BILLING")
	c.apply("geomq group reset BILLING --to 20")
	c.Until("document.querySelector('#results .big').innerText > 120")
}

func showUserData(c console, s *shop) {
	c.Load(s.url("ann", "#messages"), 1240, "en", "light")
	for i, m := range []struct{ body, want string }{
		{markup + "</script>", markup + "</script>"},
		{`{"n":12345678901234567890,"2":1.10,"s":"a, \"{b}\": c","e":[ ]}`, "{\n  \"n\": 12345678901234567890,\n  \"2\": 1.10,\n  \"s\": \"a, \\\"{b}\\\": c\",\n  \"e\": []\n}"},
		{"\x00\xffAB", "000000  00 ff 41 42"},
		{strings.Repeat("语", 6000) + "end", "Only the first 16 KiB are shown."},
	} {
		id := fmt.Sprint(markup, i)
		s.publish("us-east", "orders."+markup, m.body, "Nats-Msg-Id", id, "Note", markup)
		c.fill("[name=id]", id)
		c.enter()
		c.shows("#message", id, m.want, "orders."+markup)
	}
	c.press("#message", "Show all")
	c.shows("#message", "语end")

	bucket, err := s.clients["us-east"].KeyValue(c.t.Context(), "prices")
	must.NoError(c.t, err)
	for _, value := range []string{"19.90", markup} {
		_, err := bucket.PutString(c.t.Context(), "sku.42", value)
		must.NoError(c.t, err)
	}
	must.NoError(c.t, bucket.Delete(c.t.Context(), "sku.7"))
	c.press("#nav", "Buckets")
	c.press("#results", "prices")
	c.shows("#results", markup, "deleted")
	c.lacks("#results", "19.90")
	c.press("#results", "sku.42")
	c.shows("#results", "19.90", markup)

	s.connect("us-east", "bob", markup)
	c.press("#nav", "Clients")
	c.shows("#results", markup+"\tbob\tshop")
	c.visit("#groups?group=" + markup)
	c.shows("#status", markup)
	if c.JS("document.title === 'geomq' && !document.querySelector('img')") != true {
		c.t.Error("user data was parsed as HTML")
	}
}

func restrictTeam(c console, s *shop) {
	s.connect("us-east", "bob", "invoicing")
	c.Load(s.url("bob", ""), 1240, "en", "light")
	c.shows("#who", "bob (shop)")
	c.lacks("#nav", "Overview")
	for _, tab := range []struct{ name, own, other string }{{"Logs", "7 days", "PAYROLL"}, {"Groups", "BILLING", "SALARIES"}, {"Clients", "invoicing", "checkout"}} {
		c.press("#nav", tab.name)
		c.shows("#results", tab.own)
		c.lacks("#results", tab.other)
	}
	for _, stream := range []string{payroll(0), payroll(1)} {
		c.visit("#messages?stream=" + stream + "&open=" + stream + "/1")
		c.shows("#message", stream)
		c.shows("#status [role=alert]", "shop")
		c.shows("#message [role=alert]", "shop")
		c.lacks("main", "confidential")
	}
	if names := c.JS(`performance.getEntriesByType("resource").map(r => r.name).filter(name => /v1\/(desk|status|lags|events)/.test(name)).join()`); names != "" {
		c.t.Errorf("the page requested %v for a team's user", names)
	}
}

func fitPhone(c console, s *shop) {
	c.Load(s.url("ann", ""), 390, "zh", "dark")
	for _, fragment := range []string{"messages", "messages?stream=" + payroll(1), "messages?open=ORDERS@us-east/117", "groups", "groups?group=SHIPPING", "dead", "delayed", "logs", "logs?log=PAYROLL", "buckets", "buckets?bucket=prices", "clients"} {
		c.JS("document.getElementById('results')?.remove()")
		c.visit(fragment)
		c.Until("document.getElementById('results')?.innerText")
		if width := c.JS("Math.max(document.documentElement.scrollWidth, document.getElementById('results').scrollWidth)"); width.(float64) > 390 {
			c.t.Errorf("%s is %v pixels wide", fragment, width)
		}
		if text := c.JS("document.getElementById('console').innerText").(string); strings.Contains(text, "undefined") || strings.Contains(text, "NaN") {
			c.t.Errorf("%s shows a missing value:\n%s", fragment, text)
		}
	}
}
