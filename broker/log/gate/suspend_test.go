package gate

import (
	"testing"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestResumeRestoresTheLatestState(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	spread := geo.Spread{Queues: 2, Key: 3}
	s.createQueues(spread)
	const subject = "orders.created.7"
	queue, _ := spread.Of(subject)
	states := map[string]func() error{
		"ORDERS":      func() error { return s.Admit(topics) },
		queue.Label(): func() error { return s.Spread("ORDERS", topics, spread) },
		noStream:      func() error { return s.Block(topics) },
	}
	for before, enter := range states {
		for after, change := range states {
			must.NoError(t, enter())
			must.Get(s.Suspend(topics))(t)()
			s.wantStoredIn(before, subject, nil)

			resumeFirst := must.Get(s.Suspend(topics))(t)
			s.wantStoredIn(noStream, subject, nil)
			must.NoError(t, change())
			resumeSecond := must.Get(s.Suspend(topics))(t)
			resumeFirst()
			s.wantStoredIn(noStream, subject, nil)
			resumeSecond()
			s.wantStoredIn(after, subject, nil)
		}
	}
}

func TestSuspensionOutlivesTheServer(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	resume := must.Get(s.Suspend(topics))(t)
	s.start()
	s.wantStoredIn(noStream, "orders.a", nil)
	resume()
	s.wantStoredIn("ORDERS", "orders.a", nil)
}
