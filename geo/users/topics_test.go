package users

import (
	"strings"
	"testing"

	"geomq/geo"
)

// TestOverlappingTeamTopicsAreRejected prevents a team's message from being stored twice.
func TestOverlappingTeamTopicsAreRejected(t *testing.T) {
	for _, c := range []struct {
		topics []geo.Topic
		want   string
	}{
		{[]geo.Topic{"orders.*.x", "orders.eu.*"}, "teams[0].publish[1]: "},
		{[]geo.Topic{"orders.>", "orders.eu", "payments.>"}, ""},
	} {
		_, err := New(nil, []Team{{Name: "shop", Publish: c.topics}}, false)
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v", c.topics, err)
		}
	}
}
