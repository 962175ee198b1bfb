package publish

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"pgregory.net/rapid"

	"geomq/broker/log/logdef"
	"geomq/broker/server/wire"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// headerLines has valid and malformed values of every header on which a stream acts. LOG stands for the log's name.
var headerLines = []string{
	"Color: red", "nats-ttl: 1h", "X-Nats-TTL: 1h", "Nats-TTLs: 1h", "Nats-Unknown: 1",
	"Nats-Msg-Id: a", "Nats-Msg-Id: b", "Nats-Msg-Id:c", `Nats-Msg-Id: "<d>"`, "Nats-Msg-Id: ",
	"Nats-Expected-Stream: LOG@us", "Nats-Expected-Stream: LOG", "Nats-Expected-Stream: LOG@us ", "Nats-Expected-Stream:",
	"Nats-Expected-Last-Sequence: 0", "Nats-Expected-Last-Sequence: 1", "Nats-Expected-Last-Sequence:  02", "Nats-Expected-Last-Sequence: 3",
	"Nats-Expected-Last-Sequence: -1", "Nats-Expected-Last-Sequence: +1", "Nats-Expected-Last-Sequence: 1 ", "Nats-Expected-Last-Sequence: ",
	"Nats-Expected-Last-Subject-Sequence: 0", "Nats-Expected-Last-Subject-Sequence: 1", "Nats-Expected-Last-Subject-Sequence: 2",
	"Nats-Expected-Last-Subject-Sequence: x",
	"Nats-Expected-Last-Subject-Sequence-Subject: LOG.a",
	"Nats-Expected-Last-Subject-Sequence-Subject: LOG.b\r\nNats-Expected-Last-Subject-Sequence: 0",
	"Nats-Expected-Last-Subject-Sequence-Subject: LOG.*\r\nNats-Expected-Last-Subject-Sequence: 1",
	"Nats-Expected-Last-Subject-Sequence-Subject: *.b\r\nNats-Expected-Last-Subject-Sequence: 0",
	"Nats-Expected-Last-Subject-Sequence-Subject: no subject\r\nNats-Expected-Last-Subject-Sequence: 0",
	"Nats-Expected-Last-Msg-Id: a", "Nats-Expected-Last-Msg-Id: b",
	"Nats-Rollup: sub", "Nats-Rollup: SUB", "Nats-Rollup: Some", "Nats-Rollup: sub ", "Nats-Rollup: ",
	"Nats-TTL: 1h", "Nats-TTL: 1ms", "Nats-TTL: -1h", "Nats-TTL: Never", "Nats-TTL: 5", "Nats-TTL: 0", "Nats-TTL: 00", "Nats-TTL: soon",
	"Nats-Incr: +1", "Nats-Incr: one",
	"Nats-Schedule: @at 2040-01-01T00:00:00Z", "Nats-Schedule: sometimes", "Nats-Schedule-Time-Zone: UTC", "Nats-Schedule-Target: LOG.b",
	"Nats-Schedule-Next: purge", "Nats-Schedule-Next: soon", "Nats-Scheduler: LOG.a", "Nats-Schedule-Next: purge\r\nNats-Scheduler: LOG.b",
	"Nats-Stream-Source: OTHER 1", "Nats-Batch-Id: 1", "Nats-Batch-Sequence: 1",
	"Nats-Required-Api-Level: 1", "Nats-Required-Api-Level: 99", "Nats-Required-Api-Level: new",
	`Nats-Request-Info: {"acc":"forged"}`,
	"Nats-Trace-Dest: traces", "Nats-Trace-Dest:a.rather.long.subject.for.traces", "Nats-Trace-Dest: traces.*",
	"Nats-Trace-Dest: \r\nNats-Trace-Dest: traces",
}

// step is a publish. LOG stands for the log's name in its subject and header.
type step struct {
	subject, reply, header string
	size                   int
}

// comparison has a server with JetStream, and one with this package.
type comparison struct {
	reference, tested *server.Server
	shard             *testShard
	server            *Server
	logs              int
}

func newComparison(t *testing.T) *comparison {
	c := &comparison{reference: startServer(t), tested: startServer(t), shard: newTestShard(t)}
	c.shard.run()
	c.server = runServer(t, c.shard, brokerOf(t, c.tested), Config{Domain: "us"})
	return c
}

// compare sends the steps as a user to a new log on both servers. The replies and the stored entries must be the same.
func (c *comparison) compare(t rapid.TB, user string, history int, steps []step) {
	c.logs++
	name := fmt.Sprintf("L%d", c.logs)
	id := geo.CommitLog{Log: geo.LogName(name), Queue: geo.SoleQueue, Origin: "us"}
	topics := geo.Topics{geo.Topic("logs." + name + ".>")}
	admin := dial(t, c.reference, "agent")
	defer admin.Close()
	request := func(subject string, body any) []byte {
		return must.Get(admin.Request(context.Background(), subject, nil, must.Get(json.Marshal(body))(t)))(t).Body
	}

	cfg := logdef.OfOrigin(logdef.LogConfig{ID: id, Topics: topics, History: history, MaxMsgSize: maxMessageSize}, nil)
	if reply := request("$JS.API.STREAM.CREATE."+id.Stream(), cfg); strings.Contains(string(reply), `"error"`) {
		t.Fatalf("%s", reply)
	}
	c.shard.create(id, shard.Config{History: history, DedupeWindow: cfg.Duplicates})
	must.NoError(t, c.server.Update(context.Background(), Part{ID: id, Topics: topics, MaxMessageSize: maxMessageSize}))

	want := play(t, c.reference, user, name, steps)
	got := play(t, c.tested, user, name, steps)
	compareLists(t, "reply", got, want)

	want = nil
	for next := uint64(1); ; {
		var reply server.JSApiMsgGetResponse
		must.NoError(t, json.Unmarshal(request("$JS.API.STREAM.MSG.GET."+id.Stream(), server.JSApiMsgGetRequest{Seq: next, NextFor: ">"}), &reply))
		m := reply.Message
		if m == nil {
			break
		}
		want = append(want, fmt.Sprintf("%d %s %q %d", m.Sequence, m.Subject, withoutRTT(m.Header), len(m.Data)))
		next = m.Sequence + 1
	}
	got = nil
	c.shard.compact()
	for _, e := range c.shard.entries(id) {
		got = append(got, fmt.Sprintf("%d %s %q %d", e.Offset, e.Subject, withoutRTT(e.Header), len(e.Body)))
	}
	compareLists(t, "entry", got, want)
	request("$JS.API.STREAM.DELETE."+id.Stream(), nil)
	must.NoError(t, c.server.Update(context.Background(), Part{ID: id}))
	c.shard.change(func() error {
		c.shard.w.Tail(id).Remove()
		return nil
	})
}

var rtt = regexp.MustCompile(`,"rtt":\d+`)

// withoutRTT removes a measurement from Nats-Request-Info, which both servers store if a team's header block is malformed.
func withoutRTT(header []byte) []byte { return rtt.ReplaceAll(header, nil) }

func compareLists(t rapid.TB, kind string, got, want []string) {
	t.Helper()
	got = append(got, "nothing")
	want = append(want, "nothing")
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("%s %d is\n\t%.500s\nbut nats-server's is\n\t%.500s", kind, i, got[i], want[i])
		}
	}
}

// play publishes the steps without waiting, and returns all replies.
func play(t rapid.TB, s *server.Server, user, name string, steps []step) (replies []string) {
	conn := dial(t, s, user)
	defer conn.Close()
	done := make(chan struct{})
	must.Get(conn.Subscribe("in.>", func(m *wire.Msg) {
		replies = append(replies, fmt.Sprintf("%s %q %s", m.Subject, m.Header, m.Body))
		if string(m.Subject) == "in.end" {
			close(done)
		}
	}))(t)
	expand := strings.NewReplacer("LOG.", "logs."+name+".", "LOG", name).Replace
	for _, st := range append(slices.Clip(steps), step{subject: "LOG.end", reply: "in.end"}) {
		must.NoError(t, conn.Publish(expand(st.subject), st.reply, []byte(expand(st.header)), make([]byte, st.size)))
	}
	select {
	case <-done:
	case <-time.After(must.Bound(time.Second)):
		t.Fatalf("the last publish has no reply")
	}
	return replies
}

func withLines(reply string, lines ...string) step {
	return step{subject: "LOG.a", reply: reply, header: string(block(lines...)), size: 1}
}

// fast returns the steps of a batch. Each is a number, an operation, and optionally a space and a header.
func fast(id string, flow int, mode string, messages ...string) (steps []step) {
	for _, m := range messages {
		position, line, hasLine := strings.Cut(m, " ")
		st := withLines(fmt.Sprintf("in.%s.%d.%s.%s.$FI", id, flow, mode, position))
		if hasLine {
			st.header = string(block(line))
		}
		steps = append(steps, st)
	}
	return steps
}

func scripts() map[string][]step {
	all := map[string][]step{}
	for i, line := range headerLines {
		all["single"] = append(all["single"], withLines(fmt.Sprint("in.", i), line))
		all["alone in a batch"] = append(all["alone in a batch"], fast(fmt.Sprint(i), 1, "fail", "1.2 "+line)...)
		all["in a batch"] = append(all["in a batch"], fast(fmt.Sprint(i), 2, "ok", "1.0", "2.1 "+line, "3.1", "4.3")...)
		for _, other := range headerLines[:i] { // for the order of the checks
			all["pairs"] = append(all["pairs"], withLines("in.1", line, other), withLines("in.pair.1.fail.1.2.$FI", line, other))
		}
	}
	for _, header := range []string{
		"NATS/1.0\r\n\r\n", "NATS/1.0 503\r\n\r\n", "NATS/1.0 100 Idle\r\nNats-Msg-Id: a\r\n\r\n", "NATS/1.0", "garbage", "NATS/1.0\r\nNats-TTL: 1h",
		"NATS/1.0\nNats-TTL: 1h\n\n", "NATS/1.0\r\n\r\nNats-TTL: 1h\r\n", string(block("Nats-TTL: ", "Nats-TTL: 1h")),
		string(block("no colon", "Nats-Msg-Id: a")),
		string(block("Nats-Request-Info: 1", "Color: red", "Nats-Request-Info: 2")),
		string(block("Long: " + strings.Repeat("x", 65535-20))), string(block("Long: " + strings.Repeat("x", 65536-20))),
	} {
		all["blocks"] = append(all["blocks"], step{subject: "LOG.a", reply: "in.1", header: header})
	}
	for _, reply := range []string{"in.1", "in.large.10.fail.1.2.$FI", ""} {
		all["sizes"] = append(all["sizes"], step{"LOG.a", reply, "", maxMessageSize + 1}, step{"LOG.a", reply, "", maxMessageSize - 200})
	}
	all["sizes"] = append(all["sizes"], step{"LOG.a", "in.1", "", maxMessageSize}, step{"LOG.a", "in.1", string(block("A: b")), maxMessageSize - 17})
	for _, pattern := range []string{
		"$FI", "0.$FI", "10.ok.1.0.$FI", "a.10.maybe.1.0.$FI", "a.10.ok.0.1.$FI", "a.10.ok.1.1.$FI", "a.10.ok.2.0.$FI", "a.10.ok.1.3.$FI",
		"a.10.ok.1.4.$FI", "a.10.ok.2.1.$FI", "a.10.ok.1.5.$FI", "a.10.ok.x.0.$FI", "a.10.ok.1.x.$FI", "a.10.ok.18446744073709551615.2.$FI",
		"b.x.ok.1.0.$FI", "b.x.ok.2.3.$FI", "c.0.ok.1.00.$FI", "c.0.ok.2.3.$FI", "d.70000.ok.1.0.$FI", `"é<.1.ok.1.2.$FI`,
		strings.Repeat("i", 64) + ".1.ok.1.2.$FI", strings.Repeat("i", 65) + ".1.ok.1.2.$FI",
	} {
		all["patterns"] = append(all["patterns"], withLines("in."+pattern))
	}
	for _, mode := range []string{"ok", "fail"} {
		all["gaps "+mode] = slices.Concat(
			fast("forward", 2, mode, "1.0", "2.1", "7.1", "8.2"), fast("backward", 2, mode, "1.0", "2.1", "2.1", "3.1"),
			fast("again", 2, mode, "1.0", "1.0"), fast("ping", 2, mode, "1.0", "1.4", "2.1", "1.4", "3.4", "9.4", "10.3"),
			fast("end", 2, mode, "1.0", "5.3"),
			fast("duplicates", 1, mode, "1.0 Nats-Msg-Id: a", "2.1 Nats-Msg-Id: a", "3.2 Nats-Msg-Id: a"), fast("duplicate", 1, mode, "1.2 Nats-Msg-Id: a"))
	}
	all["rollup"] = []step{
		{subject: "LOG.b", reply: "in.1"}, withLines("in.2", "Nats-Rollup: sub"),
		{subject: "LOG.b", reply: "in.3", header: string(block("Nats-Expected-Last-Subject-Sequence: 0"))},
	}
	// Other batches begin slowly, and reduce the flow of the first. One of them ends.
	for i := 1; i <= 1400; i++ {
		all["flow"] = append(all["flow"], fast("first", 1000, "fail", fmt.Sprintf("%d.%d", i, min(i-1, 1)))...)
		if i > 600 && i < 610 {
			all["flow"] = append(all["flow"], fast(fmt.Sprint(i), 1000, "fail", "1.0")...)
		}
		if i <= 600 {
			all["flow"] = append(all["flow"], fast("second", 1000, "fail", fmt.Sprintf("%d.%d", i, min(i-1, 1)+i/600))...)
		}
	}
	return all
}

func TestScriptsMatchNATSServer(t *testing.T) {
	c := newComparison(t)
	for name, steps := range scripts() {
		t.Run(name+" in a bucket", func(t *testing.T) { c.compare(t, "client", 2, steps) })
		if name != "flow" && name != "pairs" { // reading all their entries takes too long
			t.Run(name+" in a log", func(t *testing.T) { c.compare(t, "client", 0, steps) })
			t.Run(name+" of a team", func(t *testing.T) { c.compare(t, "team", 0, steps) })
		}
	}
}

func TestRandomPublishesMatchNATSServer(t *testing.T) {
	c := newComparison(t)
	rapid.Check(t, func(t *rapid.T) {
		var steps []step
		numbers := map[string]int{}
		for i := range rapid.IntRange(1, 40).Draw(t, "steps") {
			st := withLines(fmt.Sprint("in.", i), rapid.SliceOfN(rapid.SampledFrom(headerLines), 0, 3).Draw(t, "header")...)
			st.subject = rapid.SampledFrom([]string{"LOG.a", "LOG.b", "LOG.b.c"}).Draw(t, "subject")
			switch kind := rapid.SampledFrom([]string{"single", "single", "none", "a.3.ok", "b.2.ok", "c.4.fail", "d.1.fail"}).Draw(t, "kind"); kind {
			case "none":
				st.reply = ""
			case "single":
			default:
				st.reply = "in." + kind + drawPosition(t, numbers, kind)
			}
			steps = append(steps, st)
		}
		user := rapid.SampledFrom([]string{"client", "team"}).Draw(t, "user")
		c.compare(t, user, rapid.IntRange(0, 2).Draw(t, "history"), steps)
	})
}

// drawPosition returns the end of a batch's next reply subject. It never repeats a number before the batch has ended.
func drawPosition(t *rapid.T, numbers map[string]int, batch string) string {
	operation := rapid.SampledFrom([]int{1, 1, 1, 1, 1, 1, 2, 3, 4}).Draw(t, "operation")
	numbers[batch] += rapid.SampledFrom([]int{0, 0, 0, 0, 0, 0, 1, 5}).Draw(t, "gap")
	if operation != server.FastBatchOpPing {
		numbers[batch]++
	}
	number := numbers[batch]
	if number == 1 && operation == server.FastBatchOpAppend {
		operation = server.FastBatchOpStart
	}
	if operation == server.FastBatchOpCommit || operation == server.FastBatchOpCommitEob {
		numbers[batch] = 0
	}
	return fmt.Sprintf(".%d.%d.$FI", number, operation)
}
