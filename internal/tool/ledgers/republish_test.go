package ledgers

import (
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// lost returns the record of an entry of ORDERS@us-east in the ledger of region.
func lost(region geo.Region, offset geo.Offset, digest string) api.LedgerRecord {
	return api.LedgerRecord{ID: fmt.Sprintf("ORDERS@us-east/1/%d", offset), Digest: digest, Region: region, Log: "ORDERS@us-east"}
}

func TestRepublishPlan(t *testing.T) {
	again := lost("eu-west", 6, "a")
	again.Again = &api.Republished{ID: again.ID, As: "ORDERS@eu-west/1/100"}
	second := lost("ap-south", 6, "a")
	second.ID += "/0011223344556677"
	for name, c := range map[string]struct {
		records []api.LedgerRecord
		ids     []string
		from    map[geo.Region]int
		notes   map[geo.Region]string
	}{
		"the first region by name":               {[]api.LedgerRecord{lost("eu-west", 6, "a"), lost("ap-south", 6, "a")}, nil, map[geo.Region]int{"ap-south": 1}, nil},
		"the origin before others":               {[]api.LedgerRecord{lost("ap-south", 6, "a"), lost("us-east", 6, "a")}, nil, map[geo.Region]int{"us-east": 1}, nil},
		"two entries of one place are two":       {[]api.LedgerRecord{lost("eu-west", 6, "a"), lost("ap-south", 6, "x")}, nil, map[geo.Region]int{"ap-south": 1, "eu-west": 1}, nil},
		"what was published again is noted":      {[]api.LedgerRecord{again, lost("ap-south", 6, "a")}, nil, nil, map[geo.Region]string{"ap-south": "ORDERS@us-east/1/6"}},
		"under another id, too":                  {[]api.LedgerRecord{again, second}, nil, nil, map[geo.Region]string{"ap-south": second.ID}},
		"only what was named":                    {[]api.LedgerRecord{lost("eu-west", 6, "a"), lost("eu-west", 7, "b")}, []string{"ORDERS@us-east/1/7"}, map[geo.Region]int{"eu-west": 1}, nil},
		"named by the id of either ledger's own": {[]api.LedgerRecord{lost("eu-west", 6, "a"), second}, []string{second.ID}, map[geo.Region]int{"ap-south": 1}, nil},
	} {
		got, err := PlanRepublish(c.records, c.ids)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, region := range []geo.Region{"us-east", "eu-west", "ap-south"} {
			if len(got.from[Ref{region: region}]) != c.from[region] {
				t.Errorf("%s: %s publishes %v", name, region, got.from[Ref{region: region}])
			}
			if ids := got.notes[Ref{region: region}]; (c.notes[region] != "") != (len(ids) == 1) || len(ids) == 1 && ids[0].ID != c.notes[region] {
				t.Errorf("%s: %s received %+v", name, region, ids)
			}
		}
	}
}
