package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo/group"
)

const (
	subLine, unsubLine = "SUB in 1", "UNSUB 1"
	pullLine           = "PUB $JS.API.CONSUMER.MSG.NEXT.S.c in 0\r\n"
	lookupLine         = "PUB $JS.API.CONSUMER.INFO.S.c r 0\r\n"
	groupField         = `,"metadata":{"_nats.geomq.group":"c"}`
	pushField          = `,"deliver_subject":"in"`
)

// infoLine returns the response to lookupLine.
func infoLine(policy, fields string) string {
	return message("<MSG r 9", `{"name":"c","config":{"ack_policy":"`+policy+`"`+fields+`}}`)
}

func ackSubject(count, offset int) string {
	return fmt.Sprintf("$JS.ACK.S@east.c.%d.%d.%[2]d.0.0", count, offset)
}
func deliveryLine(offset int) string         { return message("<MSG a 1 "+ackSubject(1, offset), "") }
func ackLine(offset int, kind string) string { return message("PUB "+ackSubject(1, offset), kind) }

func TestConsumersInUsePreventAMoveUnlessTheyAreGroups(t *testing.T) {
	watcher := infoLine(ackNone, pushField+`,"inactive_threshold":5000000000`)
	ordered := infoLine(ackNone, `,"inactive_threshold":60000000000`)
	for name, c := range map[string]struct {
		lines    []string
		idle     time.Duration
		obstacle bool
	}{
		"an idle watcher":                    {[]string{subLine, lookupLine, watcher}, time.Hour, true},
		"a watcher about to subscribe":       {[]string{lookupLine, watcher}, time.Second, true},
		"a watcher that subscribed later":    {[]string{lookupLine, watcher, subLine}, time.Hour, true},
		"a watcher that has unsubscribed":    {[]string{subLine, lookupLine, watcher, unsubLine}, 0, false},
		"the second of two subscribers":      {[]string{lookupLine, watcher, subLine, "SUB in 2", "UNSUB 2"}, time.Hour, true},
		"a pulling consumer":                 {[]string{lookupLine, ordered, subLine, pullLine}, time.Hour, true},
		"a consumer between two fetches":     {[]string{lookupLine, ordered, subLine, pullLine, unsubLine}, 59 * time.Second, true},
		"an abandoned consumer":              {[]string{lookupLine, ordered, subLine, pullLine, unsubLine}, 61 * time.Second, false},
		"a deleted consumer":                 {[]string{lookupLine, ordered, "PUB $JS.API.CONSUMER.DELETE.S.c r 0\r\n"}, 0, false},
		"an unused durable consumer":         {[]string{lookupLine, infoLine(ackExplicit, "")}, time.Hour, true},
		"a bound push consumer":              {[]string{lookupLine, infoLine(ackExplicit, pushField), subLine}, time.Hour, true},
		"a delivery of an unknown consumer":  {[]string{subLine, deliveryLine(1), ackLine(1, "")}, time.Hour, true},
		"a heartbeat of an unknown consumer": {[]string{subLine, headerOnly("<HMSG in 1", " 100 Idle Heartbeat")}, time.Hour, true},
		"a delivery after its subscription":  {[]string{subLine, deliveryLine(1), unsubLine}, 0, true},
		"a pull without a subscription":      {[]string{pullLine}, 0, true},
		"a group with a delivery":            {[]string{lookupLine, infoLine(ackExplicit, pushField+groupField), subLine, deliveryLine(1)}, 0, false},
		"a forgotten cumulative delivery":    {[]string{lookupLine, infoLine(ackAll, pushField+groupField), subLine, deliveryLine(1)}, time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tracked := observed(movableConnect, 7, c.lines...)
				time.Sleep(c.idle)
				if why := tracked.obstacle(true); (why != "") != c.obstacle {
					t.Errorf("the obstacle is %q", why)
				}
				observe(tracked, 7, unsubLine)
				if !c.obstacle && tracked.size != 0 {
					t.Errorf("%d bytes are still tracked", tracked.size)
				}
			})
		})
	}
}

func TestClientIsMovedOnlyIfItsPullsWereCancelled(t *testing.T) {
	const expired = " 408 Request Timeout"
	const confirmed = expired + "\r\nGeomq-Cancelled: true\r\nGeomq-Ack-Policy: explicit"
	unknown := []string{subLine, pullLine}
	known := []string{lookupLine, infoLine(ackExplicit, groupField), subLine, pullLine}
	for name, c := range map[string]struct {
		lines, statuses []string
		moved           bool
	}{
		"a JetStream consumer":            {unknown, []string{expired}, false},
		"a group":                         {unknown, []string{" 100 Idle Heartbeat", confirmed}, true},
		"a group between two fetches":     {[]string{subLine, pullLine, unsubLine}, []string{confirmed}, true},
		"a request that has just expired": {known, []string{expired, confirmed}, true},
	} {
		tracked := observed(movableConnect, 1, c.lines...)
		if text := string(tracked.cancellations()); !strings.Contains(text, "PUB $JS.API.CONSUMER.MSG.NEXT.S.c in ") {
			t.Errorf("%s: the cancellation is %q", name, text)
		}
		for _, status := range c.statuses {
			if tracked.idle() {
				t.Errorf("%s: the move does not wait for %q", name, status)
			}
			observe(tracked, 3, headerOnly("<HMSG in 1", status))
		}
		if obstacle := tracked.obstacle(true); !tracked.idle() || c.moved != (obstacle == "") {
			t.Errorf("%s: the obstacle is %q", name, obstacle)
		}
		if text, _ := tracked.restart(); (len(text) == 0) != slices.Contains(c.lines, unsubLine) {
			t.Errorf("%s: the subscriptions are %q", name, text)
		}
	}
}

func TestCancellationCoversAllInboxesOfASubscription(t *testing.T) {
	const pull = "PUB $JS.API.CONSUMER.MSG.NEXT.S.c in."
	tracked := observed(movableConnect, 5, "SUB in.* 1", message(pull+"1", ""), message(pull+"2", ""))
	if text := string(tracked.cancellations()); text != message(pull+"2", group.CancelAllPulls)+"\r\n" {
		t.Errorf("the cancellation is %q", text)
	}
}

func TestCloseWaitsForAcknowledgements(t *testing.T) {
	for _, c := range []struct {
		policy  string
		answers []string
		settled bool
	}{
		{ackNone, nil, true},
		{ackExplicit, []string{ackLine(2, "+ACK")}, false},
		{ackExplicit, []string{ackLine(2, "+ACK"), ackLine(1, "")}, true},
		{ackExplicit, []string{ackLine(1, "-NAK"), ackLine(2, "+TERM why")}, true},
		{ackExplicit, []string{ackLine(1, "+ACK"), ackLine(2, "+WPI")}, false},
		{ackAll, []string{ackLine(1, "+ACK")}, false},
		{ackAll, []string{ackLine(2, "-NAK")}, false},
		{ackAll, []string{ackLine(2, "+ACK")}, true},
	} {
		for _, chunk := range []int{1, 1000} {
			tracked := observed(movableConnect, chunk, lookupLine, infoLine(c.policy, ""), subLine, pullLine, deliveryLine(1), deliveryLine(2))
			if stop := string(tracked.settle(true)); (stop == "UNSUB 1\r\n") == (c.policy == ackNone) {
				t.Errorf("policy %s: deliveries are stopped with %q", c.policy, stop)
			}
			kept := strings.Join(append(c.answers, "PING"), "\r\n")
			if forwarded := observe(tracked, chunk, pullLine+"\r\n"+kept); forwarded != kept+"\r\n" {
				t.Errorf("policy %s: %q was forwarded, want %q", c.policy, forwarded, kept)
			}
			if tracked.settled() != c.settled {
				t.Errorf("policy %s: after %q, settled is %t", c.policy, c.answers, !c.settled)
			}
		}
	}
}

func TestCumulativeAckCoversDeliveriesOfThePreviousBackend(t *testing.T) {
	tracked := observed(movableConnect, 1000, lookupLine, infoLine(ackAll, pushField+groupField), subLine,
		deliveryLine(1), ackLine(1, ""), deliveryLine(2), deliveryLine(3), deliveryLine(4))
	tracked.restart()
	observe(tracked, 1000, deliveryLine(5), deliveryLine(6), deliveryLine(7), message("<MSG a 1 "+ackSubject(2, 1), ""))
	for _, step := range []struct {
		line    string
		covered int
	}{
		{message("PUB "+ackSubject(2, 1), ""), 0}, // a redelivery
		{ackLine(3, "+WPI"), 0},
		{ackLine(3, "+ACK"), 2},
		{ackLine(5, "-NAK"), 0},
		{ackLine(6, "+ACK"), 4},
		{ackLine(7, "+ACK"), 0},
	} {
		want := step.line + "\r\n"
		if step.covered > 0 {
			want += ackLine(step.covered, "") + "\r\n"
		}
		if got := observe(tracked, 1000, step.line+"\r\nPING"); got != want+"PING\r\n" {
			t.Errorf("%q was forwarded as %q", step.line, got)
		}
	}
}

func TestMoveWaitsOnlyForSubscribersThatMayAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracked := observed(movableConnect, 7, "SUB service 1", "SUB listener 2", "<MSG service 1 a 0\r\n", "PUB a 0\r\n", "<MSG listener 2 b 0\r\n")
		time.Sleep(2 * answerTimeout)
		observe(tracked, 7, "<MSG service 1 c 0\r\n", "<MSG listener 2 d 0\r\n")
		if stop := string(tracked.settle(false)); stop != "UNSUB 1\r\n" || tracked.settled() {
			t.Errorf("requests are stopped with %q, and settled is %t", stop, tracked.settled())
		}
		observe(tracked, 7, "PUB c 0\r\n")
		if !tracked.settled() {
			t.Error("the move waits for the listener")
		}
	})
}
