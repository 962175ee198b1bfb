package users

import (
	"fmt"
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

func TestTeamTopicsAreLimited(t *testing.T) {
	var topics []geo.Topic
	for i := range 1001 {
		topics = append(topics, geo.Topic(fmt.Sprintf("orders.shop%d.*", i)))
	}
	if _, err := New(nil, []Team{{Name: "shop", Publish: topics[1:]}}, false); err != nil {
		t.Error(err)
	}
	_, err := New(nil, []Team{{Name: "shop", Publish: topics}}, false)
	if err == nil || !strings.Contains(err.Error(), "teams[0].publish: has 1001 topics") {
		t.Errorf("got %v, want an error about the number of topics", err)
	}
}

func TestEachOverlappingTopicIsReportedOnce(t *testing.T) {
	_, err := New(nil, []Team{{Name: "shop", Publish: []geo.Topic{"orders.a.*", "orders.b.*", "orders.c.>", "orders.*.x"}}}, false)
	if problems, _ := err.(Problems); len(problems) != 1 {
		t.Errorf("got %v, want one problem", err)
	}
}

func TestTeamLookupCopiesNoOtherTeams(t *testing.T) {
	teams := make([]Team, 1000)
	for i := range teams {
		teams[i].Name = fmt.Sprint("team", i)
	}
	d, err := New(nil, teams, false)
	if err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(10, func() { d.Team("team999") }); n > 0 {
		t.Errorf("a lookup has %v allocations", n)
	}
}
