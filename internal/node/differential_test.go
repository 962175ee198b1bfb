package node_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/native"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// The differential test sends the same random requests to a plain nats-server and to a log, and compares the results.

// difference is a way in which a log may differ from a JetStream stream.
type difference struct {
	// request is the first cell of its row in docs/consuming.md.
	request string
	// refusal matches the error with which a log refuses the request. It is empty if the difference is not an error; the
	// test then avoids it, or leaves it out of the comparison.
	refusal string
}

// differences lists all differences that the test permits.
var differences = []difference{
	{request: "The order of messages"},
	{request: "The order of redeliveries"},
	{request: "Sequences"},
	{request: "`max_ack_pending`"},
	{"A get by an offset, or the start of a consumer with acknowledgements at one", "does not identify a message"},
	{"`Nats-Expected-Last-…`", "cannot be checked on"},
	{"A direct get of several messages", "returns one message"},
	{"A consumer none of whose filters matches the log", "matches none of the subjects"},
	{"Updating or resetting a local consumer", "ephemeral consumer .* cannot be updated|is local to a broker"},
	{"Adding or removing the durable name of a consumer", "durable name .* cannot be updated"},
	{"`last_per_subject` for a consumer that is durable or acknowledges", "does not support last_per_subject.* merges several"},
	{"`replay_policy: original`, `sample_freq`, priority groups", "does not support (replay_policy original|sample_freq|priority groups), because it merges several"},
}

func isPermittedRefusal(result string) bool {
	return slices.ContainsFunc(differences, func(d difference) bool {
		return d.refusal != "" && regexp.MustCompile(d.refusal).MatchString(result)
	})
}

func TestDocumentedDifferencesMatchTheTest(t *testing.T) {
	page := string(must.Get(os.ReadFile("../../docs/consuming.md"))(t))
	_, section, _ := strings.Cut(page, "## Differences from nats-server")
	section, _, _ = strings.Cut(section, "\n## ")
	_, table, _ := strings.Cut(section, "|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var documented, permitted []string
	for row := range strings.Lines(table) {
		documented = append(documented, strings.TrimSpace(strings.Split(row, "|")[1]))
	}
	for _, d := range differences {
		permitted = append(permitted, d.request)
	}
	if !slices.Equal(documented, permitted) {
		t.Errorf("docs/consuming.md lists %q, but the test permits %q", documented, permitted)
	}
}

func TestLogBehavesLikeJetStream(t *testing.T) {
	t.Parallel()
	t.Run("one origin", func(t *testing.T) {
		t.Parallel()
		runDifferential(t, 400, "ORDERS", "us-east")
	})
	t.Run("a part", func(t *testing.T) {
		t.Parallel()
		runDifferential(t, 200, "ORDERS@us-east", "us-east")
	})
	t.Run("two origins", func(t *testing.T) {
		t.Parallel()
		runDifferential(t, 150, "ORDERS", "us-east", "eu-west")
	})
}

// resetInterval is the number of steps between two resets, each of which takes a log about a second.
const resetInterval = 25

// runDifferential compares a new log with a new stream for a number of steps. The consumers are on stream.
func runDifferential(t *testing.T, steps int, stream string, regions ...geo.Region) {
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, DedupeWindow: time.Hour}}
	}, regions...)
	plain := must.Get(native.OpenHub(t.TempDir()))(t)
	t.Cleanup(func() { must.Get(0, plain.Close())(t) })
	c := &comparison{t: t, rng: rand.New(rand.NewPCG(testkit.Seed(t), 0)), several: len(regions) > 1, pulled: map[string]bool{}, returned: map[string]bool{}}
	c.reference = newEndpoint(t, dial(t, plain.URL()), c.several)
	c.log = newEndpoint(t, w.client(regions[0]), c.several)
	c.log.stream = stream
	for _, region := range regions {
		c.producers = append(c.producers, newEndpoint(t, w.client(region), c.several))
	}
	for _, e := range []*endpoint{c.reference, c.log} {
		must.Get(e.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Duplicates: time.Hour, AllowDirect: true}))(t)
	}
	actions := []func(){
		c.publish, c.publish, c.publish, c.createConsumer, c.createConsumer, c.createConsumer, c.pull, c.pull, c.pull, c.pull,
		c.acknowledge, c.acknowledge, c.acknowledge, c.consumerInfo, c.consumerInfo, c.deleteConsumer, c.updateConsumer,
	}
	wholeLog := stream == "ORDERS" // clients cannot pause or reset a consumer on a part
	if wholeLog {
		actions = append(actions, c.pause, c.get, c.get, c.streamInfo)
	}
	for step := range steps {
		oneOf(c.rng, actions...)()
		if wholeLog && step%resetInterval == resetInterval-1 {
			c.reset()
		}
	}
}

// comparison generates the steps of a differential test.
type comparison struct {
	t              *testing.T
	rng            *rand.Rand
	several        bool // the log has several origins
	reference, log *endpoint
	producers      []*endpoint // one in each origin of the log

	published int         // bodies are numbers, counted from 1
	times     []time.Time // instants between publishes
	history   []string
	// pulled has the consumers that have had a pull request, and returned those with a message that awaits redelivery.
	pulled, returned map[string]bool
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func (c *comparison) sometimes(n int) bool { return c.rng.IntN(n) == 0 }

func (c *comparison) consumer() string { return oneOf(c.rng, "a", "b", "c") }

func (c *comparison) subject() string {
	return oneOf(c.rng, "orders.eu.paid", "orders.eu.new", "orders.us.paid", "orders.x")
}

func (c *comparison) filter() string {
	return oneOf(c.rng, c.subject(), c.subject(), "orders.>", "orders.*.paid", "orders.eu.*", "*.us.*", ">", "refunds.>")
}

func (c *comparison) instant() time.Time { return oneOf(c.rng, append(c.times, time.Unix(1e9, 0))...) }

func (c *comparison) check(step, got, want string) {
	c.t.Helper()
	c.history = append(c.history, fmt.Sprintf("%s => %.200s", step, want))
	if got != want {
		c.t.Fatalf("%s\nthe log:     %s\nnats-server: %s\nall steps:\n%s", step, got, want, strings.Join(c.history, "\n"))
	}
}

// change runs a request that may change something, first at the log. It reports whether the log did not refuse it.
func (c *comparison) change(step string, log *endpoint, do func(*endpoint) string) bool {
	c.t.Helper()
	got := do(log)
	if isPermittedRefusal(got) {
		return false
	}
	c.check(step, withoutDescription(got), withoutDescription(do(c.reference)))
	return true
}

// settleTimeout is how long a log may take to show the effect of an earlier step.
const settleTimeout = 20 * time.Second

// read compares the results of a request that changes nothing. Both sides process acknowledgements in the background,
// and the log replicates, so it repeats the request until they agree.
func (c *comparison) read(step string, do func(*endpoint) string) {
	c.t.Helper()
	for deadline := time.Now().Add(settleTimeout); ; time.Sleep(20 * time.Millisecond) {
		got := do(c.log)
		if isPermittedRefusal(got) {
			return
		}
		got = withoutDescription(got)
		want := withoutDescription(do(c.reference))
		if got == want || time.Now().After(deadline) {
			c.check(step, got, want)
			return
		}
	}
}

func (c *comparison) publish() {
	c.published++
	origin := c.rng.IntN(len(c.producers))
	subject := c.subject()
	header := map[string]string{}
	if c.sometimes(4) { // an origin deduplicates its own messages
		header[jetstream.MsgIDHeader] = fmt.Sprint(origin, "-", c.rng.IntN(5))
	}
	if c.sometimes(3) {
		header[jetstream.ExpectedStreamHeader] = oneOf(c.rng, "ORDERS", "ORDERS", "OTHER")
	}
	if c.sometimes(6) {
		header[oneOf(c.rng, jetstream.ExpectedLastSeqHeader, jetstream.ExpectedLastSubjSeqHeader)] = fmt.Sprint(oneOf(c.rng, 0, c.reference.lastSequence))
	}
	c.change(fmt.Sprintf("publish %d to %s at origin %d with %v", c.published, subject, origin, header), c.producers[origin], func(e *endpoint) string {
		return e.publish(subject, fmt.Sprint(c.published), header)
	})
	c.streamInfo()
	c.times = append(c.times, time.Now())
}

// object is a JSON object.
type object = map[string]any

// consumerConfig returns a random configuration, which may be invalid. No timeout in it passes during a test.
func (c *comparison) consumerConfig(name string) object {
	cfg := object{"name": name, "ack_policy": oneOf(c.rng, "explicit", "explicit", "all", "none"), "inactive_threshold": time.Hour}
	if c.rng.IntN(4) > 0 {
		cfg["durable_name"] = name
	}
	if cfg["ack_policy"] != "none" {
		cfg["ack_wait"] = time.Hour
	}
	common := []object{
		{"filter_subject": c.filter()},
		{"filter_subjects": []string{c.filter(), c.filter()}},
		{"deliver_policy": oneOf(c.rng, "new", "last", "last_per_subject")},
		{"deliver_policy": "by_start_sequence", "opt_start_seq": 1 + c.rng.IntN(c.reference.lastSequence+1)},
		{"deliver_policy": "by_start_time", "opt_start_time": c.instant().UTC()},
		{"headers_only": true},
		{"max_batch": 2000},
		{"description": "text", "metadata": object{"team": "shop"}},
	}
	rare := []object{
		{"opt_start_seq": 1}, {"max_waiting": oneOf(c.rng, -1, 7)}, {"max_deliver": oneOf(c.rng, -5, 1000)}, {"max_expires": oneOf(c.rng, time.Microsecond, time.Hour)},
		{"backoff": slices.Repeat([]time.Duration{48 * time.Hour}, oneOf(c.rng, 1, 20))}, {"ack_wait": oneOf(c.rng, -time.Second, 72*time.Hour)},
		{"idle_heartbeat": time.Second}, {"flow_control": true}, {"rate_limit_bps": 1 << 20}, {"mem_storage": true}, {"num_replicas": oneOf(c.rng, -1, 1, 3)}, {"no_such_field": 1},
		{"deliver_subject": oneOf(c.rng, "push.a", "push.*", "orders.x")}, {"pause_until": time.Now().Add(time.Hour).UTC()}, {"filter_subject": "a..b"},
		{"max_bytes": oneOf(c.rng, -1, 1<<20)}, {"deliver_group": "q"}, {"priority_timeout": time.Hour}, {"inactive_threshold": -time.Second},
		{"sample_freq": "50%"}, {"priority_policy": "overflow", "priority_groups": []string{"x"}},
	}
	if !c.several {
		common = append(common, object{"max_ack_pending": 3})
	} else { // it is refused; otherwise the result of a pull would depend on timing
		rare = append(rare, object{"replay_policy": "original"})
	}
	for range c.rng.IntN(3) {
		maps.Copy(cfg, oneOf(c.rng, common...))
	}
	if c.sometimes(3) {
		maps.Copy(cfg, oneOf(c.rng, rare...))
	}
	return cfg
}

func (c *comparison) createConsumer() {
	name := c.consumer()
	request := object{"stream_name": "ORDERS", "config": c.consumerConfig(name), "action": oneOf(c.rng, "", "", "", "create", "update")}
	if c.sometimes(20) {
		maps.Copy(request, oneOf(c.rng, object{"stream_name": "OTHER"}, object{"pedantic": true}))
	}
	filters := func() string {
		return c.reference.api("CONSUMER.INFO.ORDERS."+name, nil, "config.filter_subject", "config.filter_subjects")
	}
	hasFilter := func() bool {
		cfg := c.config(name)
		return cfg["filter_subject"] != nil || cfg["filter_subjects"] != nil
	}
	before, hadFilter := filters(), hasFilter()
	c.api("CONSUMER.CREATE.ORDERS."+name, request, "config", "paused")
	// A consumer passes over the messages that do not match while a request waits. Which of them a new filter still
	// selects therefore depends on timing, also in nats-server.
	raced := c.pulled[name] && filters() != before
	// When an update removes the last filter, nats-server stops notifying the consumer of new messages. Its num_pending is
	// then too low, so it is no reference.
	unfiltered := hadFilter && !hasFilter()
	if raced || unfiltered {
		c.delete(name)
	}
}

// config returns the configuration of a consumer on nats-server, or nil if it does not exist.
func (c *comparison) config(name string) object {
	var info struct{ Config object }
	_ = json.Unmarshal([]byte(c.reference.api("CONSUMER.INFO.ORDERS."+name, nil, "config")), &info) // an error is not JSON
	return info.Config
}

// updateConsumer changes one setting of an existing consumer. A log may refuse that only for a local consumer.
func (c *comparison) updateConsumer() {
	name := c.consumer()
	cfg := c.config(name)
	if cfg == nil || cfg["durable_name"] == nil && cfg["ack_policy"] == "none" {
		return
	}
	maps.Copy(cfg, oneOf(c.rng, object{"description": fmt.Sprint(c.published)}, object{"inactive_threshold": 2 * time.Hour}, object{"max_batch": 3000}, object{"max_waiting": 9}))
	body := must.Get(json.Marshal(object{"stream_name": "ORDERS", "config": cfg, "action": "update"}))(c.t)
	update := func(e *endpoint) string {
		return withoutDescription(e.api("CONSUMER.CREATE.ORDERS."+name, body, "config"))
	}
	c.check(fmt.Sprintf("update %s", body), update(c.log), update(c.reference))
}

// reset resets an existing consumer; nats-server does not answer for another. With several origins, the ack floor
// applies to each origin, so the request has a sequence.
func (c *comparison) reset() {
	name := c.consumer()
	if c.config(name) == nil {
		return
	}
	c.compareInfo(name) // both sides have processed the acknowledgements
	sequence := oneOf(c.rng, 0, 1+c.rng.IntN(c.reference.lastSequence+1))
	if c.several {
		sequence = max(sequence, 1)
	}
	fields := append(c.counters(name), "name", "paused")
	if sequence > 0 { // the ack floor may or may not have passed the messages that do not match
		fields = append(fields, "reset_seq")
	}
	c.api("CONSUMER.RESET.ORDERS."+name, object{"seq": sequence}, fields...)
	delete(c.reference.received, name)
	delete(c.log.received, name)
	c.pullFrom(name)
}

// api compares some fields of the response to a request that may change something.
func (c *comparison) api(subject string, request object, fields ...string) {
	c.t.Helper()
	body := must.Get(json.Marshal(request))(c.t)
	c.change(fmt.Sprintf("%s %s", subject, body), c.log, func(e *endpoint) string { return e.api(subject, body, fields...) })
}

func (c *comparison) deleteConsumer() { c.delete(c.consumer()) }

func (c *comparison) delete(name string) {
	delete(c.pulled, name)
	delete(c.returned, name)
	c.change("delete "+name, c.log, func(e *endpoint) string {
		delete(e.received, name)
		return e.api("CONSUMER.DELETE.ORDERS."+name, nil, "success")
	})
}

func (c *comparison) pause() {
	request := object{}
	if c.sometimes(3) {
		request["pause_until"] = time.Now().Add(time.Hour)
	}
	c.api("CONSUMER.PAUSE.ORDERS."+c.consumer(), request, "paused", "pause_until")
}

func (c *comparison) consumerInfo() { c.compareInfo(c.consumer()) }

// counters returns the fields of a consumer's info that count messages. If a new message matches two filters, nats-server
// adds it to num_pending twice, although it delivers it once. That field is then no reference.
func (c *comparison) counters(name string) []string {
	filters, _ := c.config(name)["filter_subjects"].([]any)
	if len(filters) == 2 && geo.Topic(filters[0].(string)).Overlaps(geo.Topic(filters[1].(string))) {
		return []string{"num_ack_pending"}
	}
	return []string{"num_pending", "num_ack_pending"}
}

func (c *comparison) compareInfo(name string) {
	fields := append(c.counters(name), "name", "stream_name", "config", "paused")
	c.read("info of "+name, func(e *endpoint) string {
		return e.api("CONSUMER.INFO.ORDERS."+name, nil, fields...)
	})
	c.read("names", func(e *endpoint) string { return e.api("CONSUMER.NAMES.ORDERS", nil, "consumers") })
}

func (c *comparison) streamInfo() {
	fields := []string{"state.messages", "state.subjects", "state.first_seq", "state.last_seq", "config.subjects", "config.allow_direct", "config.deny_purge", "config.metadata"}
	if c.log.stream == "ORDERS" {
		fields = append(fields, "state.consumer_count")
	}
	c.read("stream info", func(e *endpoint) string {
		return e.api("STREAM.INFO.ORDERS", []byte(`{"subjects_filter":">"}`), fields...)
	})
}

// pull asks nats-server for the messages that are available, and then expects the same from the log. With several
// origins the order differs, so it takes all of them.
func (c *comparison) pull() { c.pullFrom(c.consumer()) }

func (c *comparison) pullFrom(name string) {
	c.compareInfo(name)
	batch := oneOf(c.rng, 1, 2, 5, 1000)
	if c.several {
		batch = 1000
	}
	want, status := c.reference.pull(name, batch, 0)
	c.pulled[name] = true
	var got []string
	ended := ""
	if len(want) > 0 { // another region may have to hand its messages over first
		got, _ = c.log.pull(name, len(want), settleTimeout)
		delete(c.returned, name)
	}
	if len(want) < batch {
		var surplus []string
		surplus, ended = c.log.pull(name, batch-len(want), 0)
		got = append(got, surplus...)
	}
	if c.several {
		slices.Sort(got)
		slices.Sort(want)
	}
	c.check(fmt.Sprintf("pull %d from %s", batch, name), fmt.Sprint(got, ended), fmt.Sprint(want, status))
}

func (c *comparison) acknowledge() {
	name := c.consumer()
	received := c.reference.received[name]
	if len(received) == 0 {
		return
	}
	kind := oneOf(c.rng, "+ACK", "+ACK", "+ACK", "-NAK", "+TERM", "+WPI")
	if kind == "-NAK" {
		if c.returned[name] { // the two redeliveries could come in either order
			return
		}
		c.returned[name] = true
	}
	id := oneOf(c.rng, received...).id
	coversEarlier := strings.Contains(c.reference.api("CONSUMER.INFO.ORDERS."+name, nil, "config"), `"ack_policy":"all"`)
	c.change(fmt.Sprintf("%s for %s of %s", kind, id, name), c.log, func(e *endpoint) string {
		if c.several && coversEarlier { // only the last delivery covers the same messages on both sides
			return e.acknowledge(name, e.received[name][len(received)-1].id, "+ACK")
		}
		return e.acknowledge(name, id, kind)
	})
	c.compareInfo(name)
}

func (c *comparison) get() {
	sequence := 1 + c.rng.IntN(c.reference.lastSequence+1)
	request := oneOf(c.rng, object{"seq": sequence}, object{"last_by_subj": c.filter()}, object{"next_by_subj": c.filter()},
		object{"next_by_subj": c.filter(), "seq": sequence}, object{"next_by_subj": c.filter(), "start_time": c.instant()}, object{"start_time": c.instant()},
		object{"seq": 1, "last_by_subj": c.filter()}, object{"seq": 1, "batch": 2}, object{})
	body := must.Get(json.Marshal(request))(c.t)
	c.read(fmt.Sprintf("get %s", body), func(e *endpoint) string {
		return e.api("STREAM.MSG.GET.ORDERS", body, "message.subject", "message.data", "message.seq")
	})
	c.read(fmt.Sprintf("direct get %s", body), func(e *endpoint) string { return e.directGet("", body) })
	subject := c.subject()
	c.read("direct get of "+subject, func(e *endpoint) string { return e.directGet("."+subject, nil) })
}
