package configs

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
)

func withAliases(list string) string {
	return "region: us-east\ndata: d\nlogs:\n- {name: B, topics: [b], later: 1h, aliases: [bee]}\n- {name: ORDERS, topics: [orders.>], aliases: " + list + "}\n"
}

func TestAliasIsANameOrAMapping(t *testing.T) {
	c := parsed(t, withAliases("[orders, {name: created, topics: [orders.created]}]"))
	want := []Alias{{Name: "orders"}, {Name: "created", Topics: []geo.Topic{"orders.created"}}}
	if got := c.Logs[1].Aliases; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := c.DelayedLogs()[0].Aliases; got != nil {
		t.Errorf("the delayed-message log inherited %v", got)
	}
}

func TestInvalidAliasesAreRejected(t *testing.T) {
	for list, want := range map[string]string{
		"orders sales":                       "not a list",
		"[{topics: [orders.a]}]":             "aliases[0].name (line 5): is required",
		"[{name: a, topic: [orders.a]}]":     "did you mean topics",
		"[a@b]":                              "not a valid alias",
		"[a.b]":                              "not a valid alias",
		"['a b']":                            "not a valid alias",
		"[" + strings.Repeat("a", 256) + "]": "the limit for a stream name",
		"[geomq_x]":                          "reserved",
		"[KV_x]":                             "reserved",
		"[OBJ_x]":                            "reserved",
		"[ORDERS]":                           "the name of logs[1]",
		"[B-DLQ]":                            "dead-letter log of B",
		"[B-LATER]":                          "delayed-message log of B",
		"[bee]":                              "an alias of B",
		"[a, a]":                             "an alias of ORDERS",
		"[{name: a, topics: [b]}]":           "not covered",
		"[{name: a, topics: [orders..a]}]":   "aliases[0].topics[0]",
		"[{name: a, topics: [orders.*, orders.a]}]": "overlaps",
	} {
		if _, err := Parse([]byte(withAliases(list))); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("aliases: %s: got %v, want %q", list, err, want)
		}
	}
}

func TestAliasesAreComparedByContent(t *testing.T) {
	c := parsed(t, withAliases("[x, {name: y, topics: [orders.a, orders.b]}]"))
	if got := c.Changes(parsed(t, withAliases("[{name: y, topics: [orders.b, orders.a]}, {name: x}]"))); got != nil {
		t.Errorf("reordering changed %v", got)
	}
	if got := c.Changes(parsed(t, withAliases("[x, {name: y, topics: [orders.a]}]"))); !slices.Equal(got, []string{"logs[ORDERS].aliases"}) {
		t.Errorf("removing a topic changed %v", got)
	}
}

func TestCreateGroupsChangesTheUsersDigestOnlyWhenSet(t *testing.T) {
	digest := func(field string) string {
		d, err := ParseUsers([]byte("teams:\n- {name: shop, read: [ORDERS], groups: [BILLING]" + field + "}\n"))
		if err != nil {
			t.Fatal(err)
		}
		text, err := rewritten(nil, d)
		if set := d.Teams()[0].CreateGroups; err != nil || strings.Contains(string(text), "create_groups") != set {
			t.Errorf("CreateGroups is %v, but the file is written as %s (%v)", set, text, err)
		}
		return UsersSetting(d).Value
	}
	if absent := digest(""); absent != digest(", create_groups: false") || absent == digest(", create_groups: true") {
		t.Error("the digest must change exactly when create_groups is true")
	}
}
