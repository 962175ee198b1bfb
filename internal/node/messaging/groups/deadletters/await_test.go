package deadletters

import (
	"testing"
	"time"

	"geomq/geo"
)

// An operation waits only while the state can change, and never reports a missing log as open.
func TestDescribeDeadLetterLogState(t *testing.T) {
	regions, at := []geo.Region{"us-east", "eu-west", "ap-south"}, time.Date(2026, 3, 1, 12, 0, 30, 0, time.UTC)
	for _, c := range []struct {
		name        string
		log         logStatus
		unreachable []geo.Region
		note        string
		open        uint64
		settled     bool
	}{
		{"open", logStatus{open: true}, nil, "ORDERS-DLQ is open in us-east", 1, true},
		{"a region is down", logStatus{open: true}, []geo.Region{"ap-south", "office"},
			"ORDERS-DLQ is open in us-east; no response from ap-south, which creates it on return if necessary", 1, true},
		{"being created", logStatus{}, nil, "ORDERS-DLQ is being created in us-east", 0, false},
		{"waiting for other regions", logStatus{awaits: []geo.Region{"eu-west", "ap-south"}, until: at}, []geo.Region{"ap-south"},
			"ORDERS-DLQ in us-east is waiting for eu-west, ap-south, until 12:00:30 at the latest, and dead letters are held until it opens; no response from ap-south, which creates it on return if necessary", 0, false},
		{"waiting only for a region that is down", logStatus{awaits: []geo.Region{"ap-south"}}, []geo.Region{"ap-south"},
			"ORDERS-DLQ in us-east is waiting for ap-south, and dead letters are held until it opens; no response from ap-south, which creates it on return if necessary", 0, true},
	} {
		c.log.log, c.log.regions = "ORDERS-DLQ", regions
		open, note, settled := describe("us-east", []logStatus{c.log}, c.unreachable)
		if open != c.open || note != c.note || settled != c.settled {
			t.Errorf("%s: %d, %v, %s", c.name, open, settled, note)
		}
	}
}
