package users

import (
	"strings"
	"testing"

	"geomq/geo"
)

// TestOverlappingTeamTopicsAreRejected prevents a team's message from being stored twice.
func TestTopicsThatCrossAreRefused(t *testing.T) {
	for _, c := range []struct {
		topics []geo.Topic
		says   string
	}{
		{[]geo.Topic{"orders.*.x", "orders.eu.*"}, "teams[0].publish[1]: "},
		{[]geo.Topic{"orders.>", "orders.eu", "payments.>"}, ""},
	} {
		_, err := New(nil, []Team{{Name: "shop", Publish: c.topics}}, false)
		if (err != nil) != (c.says != "") || err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%q: %v", c.topics, err)
		}
	}
}
