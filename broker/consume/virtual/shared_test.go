package virtual

import (
	"errors"
	"fmt"
	"testing"

	"geomq/geo/group"
)

// fixedGroups is a Catalog that has only groups.
type fixedGroups struct {
	Catalog
	all []*group.Definition
}

func (g fixedGroups) Groups() []*group.Definition  { return g.all }
func (fixedGroups) Group(string) *group.Definition { return nil }

func TestEphemeralGroupsHaveTheirOwnLimits(t *testing.T) {
	stream := &Stream{Name: "ORDERS", Log: "ORDERS"}
	for _, test := range []struct {
		n                            int
		ephemeral, deleted           bool
		refusesDurable, becomesLocal bool
	}{
		{n: maxGroups, refusesDurable: true},
		{n: maxEphemeralGroups - 1, ephemeral: true},
		{n: maxEphemeralGroups, ephemeral: true, becomesLocal: true},
		{n: maxEphemeralTombstones - 1, ephemeral: true, deleted: true},
		{n: maxEphemeralTombstones, ephemeral: true, deleted: true, becomesLocal: true},
	} {
		var catalog fixedGroups
		for i := range test.n {
			name := fmt.Sprint(group.EphemeralPrefix, i) // a durable name may have the prefix too
			g := &group.Definition{Name: name, Deleted: test.deleted, Client: &group.Client{Stream: "ORDERS", Consumer: name}}
			if test.ephemeral {
				g.Name = group.EphemeralName("ORDERS", name)
			}
			catalog.all = append(catalog.all, g)
		}
		groups := &durables{catalog: catalog}
		if _, err := groups.nameGroup(stream, "next"); (err != nil) != test.refusesDurable {
			t.Errorf("%+v: a durable consumer: %v", test, err)
		}
		if _, err := groups.nameEphemeralGroup(stream, "next"); errors.Is(err, errLocalOnly) != test.becomesLocal {
			t.Errorf("%+v: an ephemeral consumer: %v", test, err)
		}
	}
}
