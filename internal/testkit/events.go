package testkit

import (
	"os"
	"testing"

	"geomq/internal/tool/lab"
)

// EventsVariable is the environment variable that names an optionally gzipped NDJSON file of real events.
const EventsVariable = "GEOMQ_EVENTS"

// Event is a message body and its ordering key.
type Event = lab.Event

// Events returns n events from the file named by GEOMQ_EVENTS, repeated with variations if it has fewer. If the
// variable is not set, it generates similar events.
func Events(t testing.TB, n int) []Event {
	t.Helper()
	all := make([]Event, 0, n)
	for e, err := range lab.LoadEvents(os.Getenv(EventsVariable), n) {
		if err != nil {
			t.Fatalf("%s: %v", EventsVariable, err)
		}
		all = append(all, e)
	}
	return all
}
