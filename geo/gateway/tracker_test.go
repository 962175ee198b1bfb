package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const movableConnect = `CONNECT {"verbose":false,"headers":true}` + "\r\n"

// observed returns a tracker that has seen the lines in chunks of that size. A line that begins with "<" is the backend's.
func observed(connect string, chunk int, lines ...string) *tracker {
	t := newTracker([]byte(connect))
	observe(t, chunk, lines...)
	return t
}

// observe passes further lines to a tracker, and returns the data that it forwards to the backend.
func observe(t *tracker, chunk int, lines ...string) string {
	var forwarded []byte
	for _, line := range lines {
		text, fromBackend := strings.CutPrefix(line, "<")
		for part := range slices.Chunk([]byte(text+"\r\n"), chunk) {
			if fromBackend {
				t.observeBackend(part)
				continue
			}
			for len(part) > 0 {
				data, n, _ := t.observeClient(part, false)
				forwarded = append(forwarded, data...)
				part = part[n:]
			}
		}
	}
	return string(forwarded)
}

// message completes a control line with a body.
func message(line, body string) string { return fmt.Sprintf("%s %d\r\n%s", line, len(body), body) }

// headerOnly completes a control line with a header, of which text follows the version.
func headerOnly(line, text string) string {
	header := "NATS/1.0" + text + "\r\n\r\n"
	return message(fmt.Sprint(line, " ", len(header)), header)
}

func TestTrackerFollowsTheProtocolInAnyChunks(t *testing.T) {
	batch := headerOnly("HPUB a", "\r\nNats-Batch-Id: b")
	commit := headerOnly("HPUB a", "\r\nNats-Batch-Id: b\r\nNats-Batch-Commit: 1")
	const fastStart, fastEnd = "PUB a in.b.10.ok.1.0.$FI 0\r\n", "PUB a in.b.10.ok.2.2.$FI 0\r\n"
	const fastReply, reply = "<MSG in.b.10.ok.2.2.$FI 1", "<MSG r 1 0\r\n"
	getBatch := message("PUB $JS.API.DIRECT.GET.ORDERS r", `{"seq":1,"batch":5}`)
	for name, c := range map[string]struct {
		lines    []string
		busy     bool
		obstacle bool
		restart  string
	}{
		"an unanswered request":      {lines: []string{"PUB a r 2\r\nhi"}, busy: true},
		"an answered request":        {lines: []string{"hpub\ta r 2 2\r\nhi", "<MSG r 1 0\r\n"}},
		"replies in order":           {lines: []string{"PUB a r 0\r\n", "PUB a s 0\r\n", "<MSG r 1 0\r\n", "<MSG s 1 0\r\n"}},
		"replies in reverse order":   {lines: []string{"PUB a r 0\r\n", "PUB a s 0\r\n", "<MSG s 1 0\r\n", "<MSG r 1 0\r\n"}},
		"only the second reply":      {lines: []string{"PUB a r 0\r\n", "PUB a s 0\r\n", "<MSG s 1 0\r\n"}, busy: true},
		"a message that is no reply": {lines: []string{"PUB a r 0\r\n", "<MSG b 1 0\r\n"}, busy: true},
		"a publish without a reply":  {lines: []string{"PUB a 2\r\nhi", "HPUB a 2 2\r\nhi"}},
		"operations in a payload":    {lines: []string{"PUB a 9\r\nSUB b 1\r\n"}},
		"a subject with a wide gap":  {lines: []string{"SUB a\u00a0b 1"}, restart: "SUB a\u00a0b  1\r\n"},
		"a queue subscription":       {lines: []string{"SUB a q 1", "SUB b 2", "UNSUB 2"}, restart: "SUB a q 1\r\n"},
		"a limited subscription":     {lines: []string{"SUB a 1", "UNSUB 1 3", "<MSG a 1 0\r\n"}, restart: "SUB a  1\r\nUNSUB 1 2\r\n"},
		"an exhausted subscription":  {lines: []string{"SUB a 1", "UNSUB 1 1", "<HMSG a 1 r 2 2\r\nhi"}},
		"an invalid size":            {lines: []string{"PUB a -1"}, obstacle: true},
		"an unknown operation":       {lines: []string{"RESUME 1"}, obstacle: true},
		"a second login":             {lines: []string{"CONNECT {}", "CONNECT {}"}, obstacle: true},
		"an unknown API request":     {lines: []string{"PUB $JS.API.STREAM.SNAPSHOT.A r 0\r\n", reply}, obstacle: true},
		"a stateless API request":    {lines: []string{"PUB $JS.east.API.INFO r 0\r\n", reply}},
		"an open atomic batch":       {lines: []string{batch}, obstacle: true},
		"a committed atomic batch":   {lines: []string{batch, commit}},
		"an open fast batch":         {lines: []string{fastStart}, obstacle: true},
		"a committing fast batch":    {lines: []string{fastStart, fastEnd, message(fastReply, `{"type":"ack"}`)}, busy: true},
		"a committed fast batch":     {lines: []string{fastStart, fastEnd, message(fastReply, `{"stream":"A"}`)}},
		"a single get":               {lines: []string{message("PUB $JS.API.DIRECT.GET.ORDERS r", `{"seq":1}`), reply}},
		"a part of a batch get":      {lines: []string{getBatch, reply}, busy: true},
		"a whole batch get":          {lines: []string{getBatch, reply, headerOnly("<HMSG r 1", " 204 EOB")}},
		"a waiting fetch":            {lines: []string{"PUB geomq.fetch.g r 0\r\n"}, busy: true},
		"a finished fetch":           {lines: []string{"PUB geomq.fetch.g r 0\r\n", reply}},
		"an ack that pulls":          {lines: []string{message("PUB $JS.ACK.A.c.1.1.1.0.0 r", "+NXT"), reply}, obstacle: true},
	} {
		for _, chunk := range []int{1, 2, 7, 1000} {
			tracker := observed(movableConnect, chunk, c.lines...)
			busy, obstacle := !tracker.idle(), tracker.obstacle(true)
			text, _ := tracker.restart()
			restart := string(text)
			if busy != c.busy || (obstacle != "") != c.obstacle || restart != c.restart {
				t.Errorf("%s in chunks of %d: busy is %t, the obstacle %q, and the restart %q", name, chunk, busy, obstacle, restart)
			}
		}
	}
}

func TestOnlyStreamsOfGeomqExistElsewhere(t *testing.T) {
	for _, c := range []struct {
		endpoint, response string
		local              bool
	}{
		{"STREAM.CREATE.JOBS", `{"config":{}}`, true},
		{"STREAM.INFO.JOBS", `{"error":{"err_code":10059}}`, true},
		{"CONSUMER.INFO.JOBS.c", `{"error":{"err_code":10059}}`, true},
		{"STREAM.NAMES", `{"total":0,"streams":null}`, true},
		{"STREAM.NAMES", `{"total":1,"streams":["ORDERS"]}`, false},
		{"STREAM.CREATE.ORDERS", `{"config":{"metadata":{"_nats.geomq.virtual":"ORDERS"}}}`, false},
		{"STREAM.INFO.ORDERS", `{"error":{"err_code":10008}}`, false},
		{"CONSUMER.INFO.ORDERS.c", `{"error":{"err_code":10014}}`, false},
	} {
		tracker := observed(movableConnect, 3, message("PUB $JS.API."+c.endpoint+" r", ""), message("<MSG r 1", c.response))
		if local := tracker.usesLocalStream(); local != c.local {
			t.Errorf("after %s with the response %s, usesLocalStream is %t", c.endpoint, c.response, local)
		}
	}
}

func TestClientIsNotMovedWithoutACompleteRecord(t *testing.T) {
	subject := strings.Repeat("a", 1000)
	var lines []string
	for id := range 2 * maxTrackedBytes / len(subject) {
		lines = append(lines, "SUB "+subject+" "+strings.Repeat("1", id%50+1)+string(rune('A'+id/50)))
	}
	for name, tracker := range map[string]*tracker{
		"too many subscriptions": observed(movableConnect, 4096, append(lines, "UNSUB 1A", "UNSUB 11A")...),
		"a signed nonce":         observed(`CONNECT {"verbose":false,"headers":true,"sig":"x"}`+"\r\n", 1),
		"verbose by default":     observed(`CONNECT {"headers":true}`+"\r\n", 1),
	} {
		if tracker.obstacle(true) == "" {
			t.Errorf("a client with %s would be moved", name)
		}
	}
}

func TestUnansweredRequestExpiresAfterTwoPeriods(t *testing.T) {
	var requests requestSet
	now := time.Now()
	requests.expire(now)
	requests.add([]byte("inbox"))
	requests.expire(now.Add(requestPeriod))
	if requests.empty() {
		t.Error("the request expired after one period")
	}
	requests.expire(now.Add(2 * requestPeriod))
	if !requests.empty() {
		t.Error("the request has not expired")
	}
}

// The gateway repeats the INFO once the client is logged in, which must not be in the middle of a message.
func TestClientIsLoggedInOnlyBetweenOperations(t *testing.T) {
	tracker := observed(movableConnect, 1000)
	for _, step := range []struct {
		data     string
		loggedIn bool
	}{
		{"MSG a 1 6\r\nPONG\r\n\r\n", false},
		{"PONG\r\nMSG a", false},
		{" 1 2\r\nh", false},
		{"i\r\n", true},
	} {
		tracker.observeBackend([]byte(step.data))
		if got := tracker.loggedIn(); got != step.loggedIn {
			t.Errorf("after %q, loggedIn is %t", step.data, got)
		}
	}
}

func FuzzTracker(f *testing.F) {
	f.Add("SUB a 1\r\nPUB $JS.API.CONSUMER.CREATE.a b 2\r\nhi\r\nUNSUB 1 2\r\n", "MSG a 1 0\r\n\r\nHMSG 1\r\n")
	f.Add("SUB in 1\r\nPUB $JS.API.CONSUMER.MSG.NEXT.a.b in 0\r\n\r\nHPUB a 1 2\r\nhi", "HMSG in 1 $JS.ACK.a 12 12\r\nNATS/1.0 100")
	f.Fuzz(func(t *testing.T, fromClient, fromBackend string) {
		whole := observed(movableConnect, maxLineLength, fromClient, "<"+fromBackend)
		split := observed(movableConnect, 1, fromClient, "<"+fromBackend)
		if whole.idle() != split.idle() || (whole.obstacle(true) == "") != (split.obstacle(true) == "") || whole.size != split.size {
			t.Error("the result depends on the chunks")
		}
	})
}
