package apiserver

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func TestCatalogListsRetiredStreams(t *testing.T) {
	b := orders("us-east", 5)
	b.status.Logs[0].Topics = []geo.Topic{"orders.>"}
	b.status.Retired = []api.Log{
		{Log: "ORDERS", Stream: "ORDERS@af-south", State: api.LogRetired},
		{Log: "OLD", Stream: "OLD@us-east", State: api.LogRetired, Topics: []geo.Topic{"old.>"}},
	}
	response, err := http.Get(serve(t, b).URL() + api.Prefix + "catalog")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var c catalog
	if err := json.NewDecoder(response.Body).Decode(&c); err != nil {
		t.Fatal(err)
	}
	var streams []string
	for _, log := range c.Logs {
		for _, s := range log.Streams {
			streams = append(streams, s.Stream)
		}
	}
	if want := []string{"OLD@us-east", "ORDERS@us-east", "ORDERS@af-south"}; !slices.Equal(streams, want) {
		t.Errorf("got the streams %q, want %q", streams, want)
	}
	if want := []geo.Topic{"orders.>"}; !slices.Equal(c.Publish, want) {
		t.Errorf("may publish to %q, want %q", c.Publish, want)
	}
}

// A witness has no messages to read, but belongs on the map.
func TestWitnessIsOnTheDashboardAndNotInTheCatalog(t *testing.T) {
	b := orders("us-east", 1)
	b.status.Witnesses = []api.Witness{{Name: "office"}}
	b.status.Regions = append(b.status.Regions, api.Region{Name: "office"})
	s := serve(t, b)
	if _, body := fetch(t, s, "GET", api.Prefix+"catalog", ""); !strings.Contains(body, "eu-west") || strings.Contains(body, "office") {
		t.Errorf("the catalog is %s", body)
	}
	if _, body := fetch(t, s, "GET", api.Prefix+"desk", ""); !strings.Contains(body, "office") {
		t.Errorf("the dashboard is %s", body)
	}
}
