package configs_test

import (
	"reflect"
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
)

// Logs in all regions extend to new ones, explicit lists do not, and removed regions disappear.
func TestWithRegions(t *testing.T) {
	c := configs.Defaults()
	c.Region, c.Regions, c.Data = "us-east", []geo.Region{"us-east", "eu-west", "ap-south"}, "data"
	c.Gateway.Prefer = []geo.Region{"ap-south", "eu-west"}
	c.Link.Via = map[geo.Region]string{"ap-south": "10.0.0.1:4222", "eu-west": "10.0.0.2:4222"}
	c.Logs = []configs.Log{
		{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, MaxUnreplicated: configs.MaxUnreplicated{Entries: 9, Regions: 2}},
		{Name: "AUDIT", Topics: []geo.Topic{"audit.>"}, Regions: []geo.Region{"us-east", "eu-west"}},
		{Name: "INDIA", Topics: []geo.Topic{"india.>"}, Regions: []geo.Region{"ap-south"}},
		{Name: "TRACES", Topics: []geo.Topic{"traces.>"}},
	}
	c.FillDefaults()
	before := c
	next := c.WithRegions([]geo.Region{"us-east", "eu-west", "tokyo"}, func(l geo.LogName, r geo.Region) bool { return l == "TRACES" && r == "tokyo" })
	if problems := next.Validate(); len(problems) > 0 {
		t.Error(problems)
	}
	if !reflect.DeepEqual(before, c) {
		t.Error("the configuration itself has changed")
	}
	got := map[geo.LogName][]geo.Region{}
	for _, l := range next.Logs {
		got[l.Name] = l.Regions
	}
	want := map[geo.LogName][]geo.Region{
		"ORDERS": {"us-east", "eu-west", "tokyo"}, "AUDIT": {"us-east", "eu-west"}, "TRACES": {"us-east", "eu-west"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%v", got)
	}
	if !slices.Equal(next.Gateway.Prefer, []geo.Region{"eu-west"}) || len(next.Link.Via) != 1 {
		t.Errorf("%v, %v", next.Gateway.Prefer, next.Link.Via)
	}
	if alone := c.WithRegions([]geo.Region{"us-east"}, func(geo.LogName, geo.Region) bool { return false }); len(alone.Validate()) > 0 {
		t.Error(alone.Validate())
	}
	same := c.WithRegions(c.Regions, func(geo.LogName, geo.Region) bool { return false })
	if !reflect.DeepEqual(*same, c) {
		t.Errorf("unchanged regions: got %+v\nwant %+v", *same, c)
	}
}
