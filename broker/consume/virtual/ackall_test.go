package virtual

import (
	"slices"
	"testing"

	"geomq/geo"
	"geomq/geo/group"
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
			log.add(keys[id], id, len(keys))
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

func TestAcknowledgementCoversMaxAckPendingOnEachPart(t *testing.T) {
	const perPart = 120_000
	s := &session{group: &group.Definition{MaxAckPending: perPart}, sources: make([]*source, len(testParts))}
	for offset := range uint64(perPart) {
		for _, part := range testParts {
			s.unacked.add(messageKey{part, offset + 1}, "", s.maxUnacked())
		}
	}
	if covered := s.unacked.acknowledge(messageKey{testParts[1], perPart}); len(covered) != 2*perPart-1 {
		t.Errorf("the last acknowledgement covers %d messages", len(covered))
	}
}
