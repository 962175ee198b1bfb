package private

import "testing"

func TestSubscribersExcludeStreams(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	subscribers, err := SubscribersOf(s.GlobalAccount())
	if err != nil {
		t.Fatalf("%v: update subscribers.go", err)
	}
	for subject, queue := range map[string]string{"events.plain": "", "events.queued": "workers"} {
		if _, err := js.Conn().QueueSubscribeSync(subject, queue); err != nil || js.Conn().Flush() != nil {
			t.Fatal(err)
		}
	}
	if !s.GlobalAccount().SubscriptionInterest("events.stored") {
		t.Fatal("the stream does not capture events.stored")
	}
	for subject, want := range map[string]bool{"events.plain": true, "events.queued": true, "events.stored": false, "other": false} {
		if got := subscribers.Match([]byte(subject)); got != want {
			t.Errorf("Match(%s) = %v", subject, got)
		}
	}
}
