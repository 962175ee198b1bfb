package replication

import (
	"testing"

	"geomq/geo"
	"geomq/mirror"
)

func TestChooseRemedy(t *testing.T) {
	hole := geo.Ranges{{First: 10, Last: 19}}
	holder := func(first, last geo.Offset, missing geo.Ranges) []mirror.HolderState {
		return []mirror.HolderState{{Exists: true, Extent: geo.Extent{First: first, Last: last}, Lacking: missing}}
	}
	for name, c := range map[string]struct {
		facts damageFacts
		want  remedy
	}{
		"nothing is missing":             {damageFacts{failed: true}, remedyNone},
		"a holder does not respond":      {damageFacts{missing: hole, failed: true, corrupt: true, soleWriter: true}, remedyRetry},
		"a holder has some":              {damageFacts{missing: hole, holders: holder(1, 12, nil), corrupt: true, soleWriter: true}, remedyRetry},
		"there is no other holder":       {damageFacts{missing: hole, corrupt: true, soleWriter: true}, remedyOperator},
		"all have the same hole":         {damageFacts{missing: hole, holders: holder(1, 50, hole), corrupt: true, soleWriter: true}, remedyOperator},
		"corrupt before replication":     {damageFacts{missing: hole, holders: holder(1, 9, nil), corrupt: true, soleWriter: true}, remedyWriteOff},
		"removed before replication":     {damageFacts{missing: hole, holders: holder(1, 9, nil), soleWriter: true}, remedyOperator},
		"a replica that is ahead of all": {damageFacts{missing: hole, holders: holder(1, 9, nil), corrupt: true}, remedyOperator},
	} {
		if got := chooseRemedy(c.facts); got != c.want {
			t.Errorf("%s: the remedy is %d, want %d", name, got, c.want)
		}
	}
}
