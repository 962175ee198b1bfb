package virtual

import (
	"slices"
	"testing"

	"geomq/geo"
)

var testParts = []geo.CommitLog{{Log: "A", Origin: "us"}, {Log: "A", Origin: "eu"}}

func TestAcknowledgementCoversEarlierDeliveries(t *testing.T) {
	keys := map[string]messageKey{
		"us1": {testParts[0], 1}, "us2": {testParts[0], 2}, "us3": {testParts[0], 3}, "eu1": {testParts[1], 1}, "eu2": {testParts[1], 2},
	}
	for name, test := range map[string]struct {
		delivered     []string
		acked         string
		covered, left []string
	}{
		"on all parts":              {[]string{"us1", "eu1", "us2", "eu2"}, "us2", []string{"us1", "eu1"}, []string{"eu2"}},
		"a redelivery":              {[]string{"us1", "eu1", "us2", "us1"}, "us1", nil, []string{"eu1", "us2"}},
		"first delivered elsewhere": {[]string{"us3", "eu1", "us2"}, "us2", []string{"eu1"}, []string{"us3"}},
		"of another session":        {[]string{"us1"}, "us2", nil, []string{"us1"}},
	} {
		var log unackedLog
		for _, id := range test.delivered {
			log.add(keys[id], id)
		}
		covered := log.acknowledge(keys[test.acked])
		var left []string
		for _, key := range log.order {
			left = append(left, log.replies[key])
		}
		if !slices.Equal(covered, test.covered) || !slices.Equal(left, test.left) || len(log.replies) != len(left) {
			t.Errorf("%s: covered %v and left %v, want %v and %v", name, covered, left, test.covered, test.left)
		}
	}
}
