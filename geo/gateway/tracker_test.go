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
	for _, line := range lines {
		text, fromBackend := strings.CutPrefix(line, "<")
		for part := range slices.Chunk([]byte(text+"\r\n"), chunk) {
			if fromBackend {
				t.observeBackend(part)
			} else {
				t.observeClient(part, false)
			}
		}
	}
	return t
}

func TestTrackerFollowsTheProtocolInAnyChunks(t *testing.T) {
	const create = "PUB $JS.API.CONSUMER.CREATE.ORDERS.c.orders.> r 22\r\n" + `{"ack_policy": "none"}`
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
		"an ordered consumer":        {lines: []string{create, "<MSG r 1 0\r\n"}, obstacle: true},
		"a deleted ordered consumer": {lines: []string{create, "PUB $JS.API.CONSUMER.DELETE.ORDERS.c r 0\r\n", "<MSG r 1 0\r\n"}},
		"an invalid size":            {lines: []string{"PUB a -1"}, obstacle: true},
		"a pull request": {
			lines:   []string{"SUB in.* 1", "PUB $JS.east.API.CONSUMER.MSG.NEXT.ORDERS.c in.7 0\r\n"},
			restart: "SUB in.*  1\r\n",
		},
	} {
		for _, chunk := range []int{1, 2, 7, 1000} {
			tracker := observed(movableConnect, chunk, c.lines...)
			busy, obstacle := !tracker.idle(), tracker.obstacle()
			text, _ := tracker.restart()
			restart := string(text)
			if busy != c.busy || (obstacle != "") != c.obstacle || restart != c.restart {
				t.Errorf("%s in chunks of %d: busy is %t, the obstacle %q, and the restart %q", name, chunk, busy, obstacle, restart)
			}
		}
	}
}

func TestClientIsMovedOnlyIfItsPullsWereCancelled(t *testing.T) {
	for status, cancelled := range map[string]bool{"408 Request Timeout": false, "408 Request Timeout\r\nGeomq-Cancelled: true": true} {
		tracker := observed(movableConnect, 1, "SUB in 1", "PUB $JS.API.CONSUMER.MSG.NEXT.ORDERS.c in 0\r\n")
		if text := string(tracker.cancellations()); !strings.HasPrefix(text, "PUB $JS.API.CONSUMER.MSG.NEXT.ORDERS.c in ") || tracker.idle() {
			t.Fatalf("the cancellation is %q", text)
		}
		header := "NATS/1.0 " + status + "\r\n\r\n"
		for part := range slices.Chunk(fmt.Appendf(nil, "HMSG in 1 %d %[1]d\r\n%s\r\n", len(header), header), 3) {
			tracker.observeBackend(part)
		}
		if obstacle := tracker.obstacle(); !tracker.idle() || cancelled != (obstacle == "") {
			t.Errorf("after the status %q, the obstacle is %q", status, obstacle)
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
		if tracker.obstacle() == "" {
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
	f.Fuzz(func(t *testing.T, fromClient, fromBackend string) {
		whole := observed(movableConnect, maxLineLength, fromClient, "<"+fromBackend)
		split := observed(movableConnect, 1, fromClient, "<"+fromBackend)
		if whole.idle() != split.idle() || whole.obstacle() != split.obstacle() || whole.size != split.size {
			t.Error("the result depends on the chunks")
		}
	})
}
