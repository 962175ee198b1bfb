package chaos

import (
	"slices"
	"testing"

	"geomq/geo"
)

func TestParseReportedLoss(t *testing.T) {
	want := geo.Ranges{{First: 41, Last: 81}, {First: 90, Last: 90}, {First: 200, Last: 200}}
	const event = "43 acknowledged messages of ORDERS@us-east, offsets 41…81, 90, 200…200, are lost: a power cut destroyed them"
	found := parseReportedLoss("10:00 us-east log.deleted " + event + "\nother\n")
	if len(found) != 1 || !slices.Equal(found["us-east"], want) {
		t.Errorf("%q: got %v, want %v", event, found, want)
	}
}
