package deadletters

import (
	"testing"
	"time"

	"geomq/geo"
)

// TestAnOrderSaysWhereTheLogForDeadLettersIs: it waits no longer than that can change, and
// claims no log that is not there.
func TestAnOrderSaysWhereTheLogForDeadLettersIs(t *testing.T) {
	regions, at := []geo.Region{"us-east", "eu-west", "ap-south"}, time.Date(2026, 3, 1, 12, 0, 30, 0, time.UTC)
	for _, c := range []struct {
		name    string
		log     news
		silent  []geo.Region
		note    string
		open    uint64
		settled bool
	}{
		{"all is well", news{open: true}, nil, "ORDERS-DLQ is open in us-east", 1, true},
		{"a region is lost", news{open: true}, []geo.Region{"ap-south", "office"},
			"ORDERS-DLQ is open in us-east; no answer from ap-south, where it is made on return unless it was before", 1, true},
		{"it has just begun", news{}, nil, "ORDERS-DLQ is being made in us-east", 0, false},
		{"others are asked", news{awaits: []geo.Region{"eu-west", "ap-south"}, until: at}, []geo.Region{"ap-south"},
			"ORDERS-DLQ in us-east waits for eu-west, ap-south, until 12:00:30 at most, and what is given up waits for it; no answer from ap-south, where it is made on return unless it was before", 0, false},
		{"only a lost one has not told", news{awaits: []geo.Region{"ap-south"}}, []geo.Region{"ap-south"},
			"ORDERS-DLQ in us-east waits for ap-south, and what is given up waits for it; no answer from ap-south, where it is made on return unless it was before", 0, true},
	} {
		c.log.log, c.log.regions = "ORDERS-DLQ", regions
		open, note, settled := say("us-east", []news{c.log}, c.silent)
		if open != c.open || note != c.note || settled != c.settled {
			t.Errorf("%s: %d, %v, %s", c.name, open, settled, note)
		}
	}
}
