package rocketmq

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSendBackOfAMessageThatIsNotInFlight(t *testing.T) {
	const earlierLane = firstNumber + 7
	for _, test := range []struct {
		name     string
		finished bool // whether the client has finished the messages of its earlier lane
		duration time.Duration
		want     error
	}{
		{"committed", true, time.Minute, errNotInFlight},
		{"of a lane that may still exist", false, laneTimeout, errNotInFlight},
		{"of a lane that has ended", false, time.Minute, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &consumer{}
			q, err := c.queue(queueKey{subscriptionKey: subscriptionKey{"billing", "orders"}})
			if err != nil {
				t.Fatal(err)
			}
			q.next = earlierLane + 1000
			q.commit(earlierLane)
			time.Sleep(test.duration)
			q.commit(earlierLane)
			if test.finished {
				q.commit(q.next)
			}
			if got := c.retryHere(retryRequest{Group: "billing", Location: 17}); got != test.want {
				t.Errorf("%s: got %v, want %v", test.name, got, test.want)
			}
		})
	}
}
