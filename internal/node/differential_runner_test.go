package node_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/native"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// compareScripts runs scripts on nats-server and on each stream of a deployment, all at once, and compares the result of each step.
// connect returns a connection to each broker.
func compareScripts(t *testing.T, scripts map[string]string, connect func() []*nats.Conn, restart func(), streams ...string) {
	dir := t.TempDir()
	plain := must.Get(native.OpenHub(dir))(t)
	t.Cleanup(func() { must.Get(0, plain.Close())(t) })
	must.Get(dial(t, plain.URL()).CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))(t)
	runners := map[string][]*scriptRunner{} // the first is on nats-server
	for name := range scripts {
		for i, stream := range append([]string{"ORDERS"}, streams...) {
			runners[name] = append(runners[name], newScriptRunner(stream, fmt.Sprint(name, i)))
		}
	}
	runAll := func(phase int) {
		reference, brokers := []*nats.Conn{dial(t, plain.URL()).Conn()}, connect()
		var running sync.WaitGroup
		for name, script := range scripts {
			phases := strings.Split(script, "restart;")
			if phase >= len(phases) {
				continue
			}
			running.Go(func() {
				t.Run(name, func(t *testing.T) {
					want := runners[name][0].run(t, reference, phases[phase], nil)
					var compared sync.WaitGroup
					for _, r := range runners[name][1:] {
						compared.Go(func() { t.Run(r.stream, func(t *testing.T) { r.run(t, brokers, phases[phase], want) }) })
					}
					compared.Wait()
				})
			})
		}
		running.Wait()
	}
	runAll(0)
	if restart != nil {
		must.Get(0, plain.Close())(t)
		plain = must.Get(native.OpenHub(dir))(t)
		restart()
		runAll(1)
	}
}

// scriptRunner is the application of one consumer. The consumer has its own subjects, and its messages are numbered from 1.
type scriptRunner struct {
	t                *testing.T
	conns            []*nats.Conn
	stream, consumer string

	sequences []uint64 // of the messages
	inboxes   map[string]*nats.Subscription
	replies   map[string]string // the ack subjects, by message and by message.delivery
	pins      []string
	marked    time.Time
}

func newScriptRunner(stream, consumer string) *scriptRunner {
	return &scriptRunner{stream: stream, consumer: consumer, inboxes: map[string]*nats.Subscription{}, replies: map[string]string{}}
}

// run returns the result of each step. They must equal want, unless that is nil.
func (r *scriptRunner) run(t *testing.T, conns []*nats.Conn, script string, want []string) (results []string) {
	r.t = t
	r.conns = conns
	clear(r.inboxes)
	var history strings.Builder
	defer func() {
		if t.Failed() {
			t.Logf("steps:\n%s", &history)
		}
	}()
	for i, step := range strings.FieldsFunc(strings.TrimSpace(script), func(c rune) bool { return c == ';' || c == '\n' }) {
		step, partOnly := strings.CutPrefix(strings.TrimSpace(step), "part: ")
		if partOnly && want != nil && r.stream == "ORDERS" {
			continue
		}
		fmt.Fprintf(&history, "%s => ", step)
		got := r.step(step)
		// A relay acknowledges in the background.
		for deadline := time.Now().Add(settleTimeout); step == "info" && want != nil && got != want[i] && time.Now().Before(deadline); got = r.step(step) {
			time.Sleep(20 * time.Millisecond)
		}
		fmt.Fprintf(&history, "%.400s\n", got)
		if want != nil && got != want[i] {
			t.Errorf("step %d, %s\ngeomq:       %s\nnats-server: %s", i+1, step, got, want[i])
		}
		results = append(results, got)
	}
	return results
}

var scriptDuration = regexp.MustCompile(`:(now\+)?-?\d+(ms|s|h)\b`)

// expand replaces the variables of a step, and the durations and times in its JSON.
func (r *scriptRunner) expand(step string) string {
	step = strings.NewReplacer("$TOPIC", "orders."+r.consumer, "$PUSH", "inbox."+r.consumer+".push").Replace(step)
	for i, pin := range r.pins {
		step = strings.ReplaceAll(step, fmt.Sprint("$PIN", i+1), pin)
	}
	for i, sequence := range r.sequences {
		step = strings.ReplaceAll(step, fmt.Sprintf("$SEQ%d,", i+1), fmt.Sprint(sequence, ","))
	}
	return scriptDuration.ReplaceAllStringFunc(step, func(field string) string {
		text, isTime := strings.CutPrefix(field[1:], "now+")
		if isTime {
			return fmt.Sprintf(":%q", time.Now().Add(r.duration(text)).UTC().Format(time.RFC3339Nano))
		}
		return fmt.Sprint(":", int64(r.duration(text)))
	})
}

func (r *scriptRunner) duration(text string) time.Duration {
	return must.Get(time.ParseDuration(text))(r.t)
}

func (r *scriptRunner) number(text string) int { return must.Get(strconv.Atoi(text))(r.t) }

// step runs one step. The verbs are described at consumerScripts.
func (r *scriptRunner) step(step string) string {
	verb, arguments, _ := strings.Cut(r.expand(step), " ")
	first, rest, _ := strings.Cut(arguments, " ")
	switch verb {
	case "durable", "ephemeral":
		return r.create(verb == "durable", arguments)
	case "api":
		return r.describe(r.api(first, rest), "success", "paused")
	case "info":
		return r.describe(r.api("INFO", ""), infoFields...)
	case "await":
		text, absent := strings.CutPrefix(arguments, "no ")
		testkit.Await(r.t, settleTimeout, func(context.Context) error {
			if info := r.api("INFO", ""); strings.Contains(string(info), text) == absent {
				return fmt.Errorf("the info is %s", info)
			}
			return nil
		})
	case "listed":
		names := r.request("$JS.API.CONSUMER.NAMES."+r.stream, "")
		infos := r.request("$JS.API.CONSUMER.LIST."+r.stream, "")
		return fmt.Sprint(strings.Count(string(names), `"`+r.consumer+`"`), strings.Count(string(infos), `"name":"`+r.consumer+`"`))
	case "publish":
		for key := range strings.FieldsSeq(arguments) {
			r.publish(key, 1)
		}
	case "fill":
		for range r.number(first) {
			r.publish("large", r.number(rest))
		}
	case "pull":
		r.send("$JS.API.CONSUMER.MSG.NEXT."+r.stream+"."+r.consumer, first, rest)
	case "ack":
		return string(r.request(r.replies[first], rest))
	case "send":
		must.Get(0, r.conns[0].Publish(r.replies[first], []byte(rest)))(r.t)
	case "next":
		r.send(r.replies[first], "a", strings.TrimSpace("+NXT "+rest))
	case "subscribe":
		r.subscribe(first, "inbox."+r.consumer+".push", rest)
	case "watch":
		r.subscribe(first, "$JS.EVENT.*.CONSUMER."+first+"."+r.stream+"."+r.consumer, "")
	case "unsubscribe":
		must.Get(0, r.inboxes[first].Unsubscribe())(r.t)
		must.Get(0, r.conn(first).Flush())(r.t)
	case "read":
		return r.read(first, r.number(cmp.Or(rest, "1")))
	case "heartbeat":
		return r.heartbeat(first)
	case "stall":
		return r.stall(first, r.number(rest))
	case "quiet":
		m, err := r.inboxes[first].NextMsg(r.duration(cmp.Or(rest, "200ms")))
		if err == nil {
			return r.receive(m)
		}
		return err.Error() // also if the request had no responders
	case "sleep":
		time.Sleep(r.duration(first))
	case "mark":
		r.marked = time.Now()
	case "elapsed":
		if elapsed := time.Since(r.marked); elapsed < r.duration(first) {
			r.t.Errorf("only %s of %s have elapsed", elapsed, first)
		}
	default:
		r.t.Fatalf("unknown step %q", step)
	}
	return ""
}

func (r *scriptRunner) request(subject, body string) []byte {
	return must.Get(r.conns[0].Request(subject, []byte(body), startTimeout))(r.t).Data
}

func (r *scriptRunner) api(verb, body string) []byte {
	return r.request("$JS.API.CONSUMER."+verb+"."+r.stream+"."+r.consumer, body)
}

func (r *scriptRunner) create(durable bool, settings string) string {
	cfg := object{"name": r.consumer, "ack_policy": "explicit"}
	if durable {
		cfg["durable_name"] = r.consumer
	}
	if !strings.Contains(settings, "filter_subject") {
		cfg["filter_subject"] = "orders." + r.consumer + ".*"
	}
	if !strings.Contains(settings, `"none"`) {
		cfg["ack_wait"] = time.Hour
	}
	must.Get(0, json.Unmarshal([]byte("{"+settings+"}"), &cfg))(r.t)
	body := must.Get(json.Marshal(object{"stream_name": r.stream, "config": cfg}))(r.t)
	return r.describe(r.api("CREATE", string(body)), "config")
}

func (r *scriptRunner) publish(key string, size int) {
	var ack jetstream.PubAck
	must.Get(0, json.Unmarshal(r.request("orders."+r.consumer+"."+key, strings.Repeat("x", size)), &ack))(r.t)
	r.sequences = append(r.sequences, ack.Sequence)
}

// conn returns the connection of an inbox. In a cluster, a, b and c are at different brokers.
func (r *scriptRunner) conn(inbox string) *nats.Conn { return r.conns[int(inbox[0])%len(r.conns)] }

func (r *scriptRunner) subscribe(inbox, subject, queue string) {
	r.inboxes[inbox] = must.Get(r.conn(inbox).QueueSubscribeSync(subject, queue))(r.t)
	must.Get(0, r.conn(inbox).Flush())(r.t)
}

func (r *scriptRunner) send(subject, inbox, body string) {
	if !r.inboxes[inbox].IsValid() {
		r.subscribe(inbox, nats.NewInbox(), "")
	}
	must.Get(0, r.conn(inbox).PublishRequest(subject, r.inboxes[inbox].Subject, []byte(body)))(r.t)
}

func (r *scriptRunner) next(inbox string) *nats.Msg {
	return must.Get(r.inboxes[inbox].NextMsg(settleTimeout))(r.t)
}

func isHeartbeat(m *nats.Msg) bool { return m.Header.Get("Description") == "Idle Heartbeat" }

// read describes the next messages in an inbox. It skips heartbeats, whose number depends on timing.
func (r *scriptRunner) read(inbox string, count int) string {
	var results []string
	for deadline := time.Now().Add(settleTimeout); len(results) < count && time.Now().Before(deadline); {
		if m := r.next(inbox); !isHeartbeat(m) {
			results = append(results, r.receive(m))
		}
	}
	return strings.Join(results, ", ")
}

func (r *scriptRunner) heartbeat(inbox string) string {
	m := r.next(inbox)
	last, _ := strconv.ParseUint(m.Header.Get(server.JSLastStreamSeq), 10, 64)
	return fmt.Sprint(m.Header.Get("Description"), " ", m.Header.Get(server.JSLastConsumerSeq), " ", r.message(last))
}

// stall ignores flow control until a heartbeat reports that, and then obeys it. It reports whether the delivery of count messages
// was interrupted. The sizes of the windows differ.
func (r *scriptRunner) stall(inbox string, count int) string {
	stalled := false
	for received := 0; received < count; {
		m := r.next(inbox)
		confirm := m.Header.Get(server.JSConsumerStalled)
		stalled = stalled || confirm != ""
		if m.Header.Get("Status") == "" {
			received++
		} else if subject := cmp.Or(confirm, m.Reply); stalled && subject != "" {
			must.Get(0, r.conn(inbox).Publish(subject, nil))(r.t)
		}
	}
	return fmt.Sprint("stalled: ", stalled)
}

// receive describes a delivery, a status or an advisory.
func (r *scriptRunner) receive(m *nats.Msg) string {
	if strings.HasPrefix(m.Subject, "$JS.EVENT.") {
		return r.describe(m.Data, "type", "action", "stream_seq", "consumer_seq", "deliveries", "reason", "group", "pinned_id", "paused")
	}
	if remaining := m.Header.Get(server.JSPullRequestPendingBytes); remaining != "" && remaining != "0" {
		m.Header.Set(server.JSPullRequestPendingBytes, "some") // the subjects count, and their lengths differ
	}
	if pin := m.Header.Get(server.JSPullRequestNatsPinId); pin != "" {
		m.Header.Set(server.JSPullRequestNatsPinId, r.pin(pin))
	}
	meta, err := m.Metadata()
	if err != nil {
		return fmt.Sprint(m.Header)
	}
	number := r.message(meta.Sequence.Stream)
	r.replies[fmt.Sprint(number)] = m.Reply
	r.replies[fmt.Sprint(number, ".", meta.NumDelivered)] = m.Reply
	return fmt.Sprintf("%d.%d %s %v size=%d sequence=%d pending=%d", number, meta.NumDelivered,
		strings.TrimPrefix(m.Subject, "orders."+r.consumer), m.Header, len(m.Data), meta.Sequence.Consumer, meta.NumPending)
}

// message returns the number of the consumer's messages up to a sequence of the stream.
func (r *scriptRunner) message(sequence uint64) int {
	n, _ := slices.BinarySearch(r.sequences, sequence+1)
	return n
}

// pin returns the variable for a pin.
func (r *scriptRunner) pin(id string) string {
	if !slices.Contains(r.pins, id) {
		r.pins = append(r.pins, id)
	}
	return fmt.Sprint("$PIN", slices.Index(r.pins, id)+1)
}

var (
	infoFields = []string{
		"delivered.consumer_seq", "delivered.stream_seq", "ack_floor.consumer_seq", "ack_floor.stream_seq",
		"num_pending", "num_ack_pending", "num_redelivered", "num_waiting", "push_bound", "paused", "priority_groups",
	}
	sequenceField = regexp.MustCompile(`(stream_seq|opt_start_seq)":(\d+)`)
	pinField      = regexp.MustCompile(`(pinned_id|pinned_client_id)":"(\w+)`)
	timeValue     = regexp.MustCompile(`"2\d{3}-[^"]+Z"`)
)

// describe returns fields of a JSON message without the names, sequences, pins and times of this side.
func (r *scriptRunner) describe(data []byte, fields ...string) string {
	text := withoutDescription((&endpoint{t: r.t}).describe(data, fields...))
	text = sequenceField.ReplaceAllStringFunc(text, func(field string) string {
		name, value, _ := strings.Cut(field, ":")
		return fmt.Sprint(name, ":", r.message(uint64(r.number(value))))
	})
	for _, match := range pinField.FindAllStringSubmatch(text, -1) {
		text = strings.ReplaceAll(text, match[2], r.pin(match[2]))
	}
	return strings.ReplaceAll(timeValue.ReplaceAllString(text, "TIME"), r.consumer, "NAME")
}
