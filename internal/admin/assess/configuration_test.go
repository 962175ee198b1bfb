package assess

import (
	"slices"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// nodeConfig returns a node's Configuration from field=value settings.
func nodeConfig(region geo.Region, node string, age float64, settings ...string) api.Configuration {
	c := api.Configuration{Region: region, Node: node, AgeSeconds: age}
	for _, text := range settings {
		field, value, _ := strings.Cut(text, "=")
		c.Settings = append(c.Settings, api.Setting{
			Field: field, Value: value, Regional: strings.HasSuffix(field, "mode"), Free: strings.Contains(field, "retention"),
		})
	}
	return c
}

func TestConfigurationDifferencesAreReported(t *testing.T) {
	const hour = 3600
	const remedy = "use the same value in all files, then reload or restart the changed nodes one at a time"
	topics, created := "logs[ORDERS].topics=[orders.>]", "logs[ORDERS].topics=[orders.created.>]"
	for name, c := range map[string]struct {
		all      []api.Configuration
		critical bool
		texts    []string
	}{
		"all agree": {[]api.Configuration{nodeConfig("us-east", "a", hour, topics), nodeConfig("eu-west", "b", hour, topics)}, false, nil},
		"topics": {[]api.Configuration{nodeConfig("us-east", "a", hour, topics), nodeConfig("eu-west", "b", hour, created), nodeConfig("ap-south", "c", hour, topics)}, true,
			[]string{"node configurations differ in logs[ORDERS].topics: [orders.>] in us-east and ap-south, [orders.created.>] in eu-west; " + remedy}},
		"a rollout": {[]api.Configuration{nodeConfig("us-east", "a", 20, topics), nodeConfig("eu-west", "b", hour, created)}, false,
			[]string{"this is normal during a rollout (us-east/a changed 20 s ago), otherwise " + remedy}},
		"half of a region": {[]api.Configuration{nodeConfig("us-east", "a", hour, topics), nodeConfig("us-east", "b", hour, created), nodeConfig("eu-west", "c", hour, topics)}, true,
			[]string{"[orders.>] in us-east/a and eu-west, [orders.created.>] in us-east/b"}},
		"a mode of each region's own": {[]api.Configuration{nodeConfig("us-east", "a", hour, "mode=sync"), nodeConfig("eu-west", "b", hour, "mode=single")}, false, nil},
		"two modes in one region":     {[]api.Configuration{nodeConfig("us-east", "a", hour, "mode=sync"), nodeConfig("us-east", "b", hour, "mode=single")}, true, []string{"sync in us-east/a, single in us-east/b"}},
		"retention": {[]api.Configuration{nodeConfig("us-east", "a", hour, "retention=7d"), nodeConfig("eu-west", "b", hour, "retention=1h")}, false,
			[]string{"7d in us-east, 1h in eu-west; unless this is intended, " + remedy}},
		"a log that one file names": {[]api.Configuration{nodeConfig("us-east", "a", hour, "regions=x"), nodeConfig("eu-west", "b", hour, "regions=x", "logs[STOCK].regions=all"), nodeConfig("ap-south", "c", hour, "regions=x")}, true,
			[]string{"node configurations differ in logs[STOCK]: missing in us-east and ap-south, named in eu-west; " + remedy}},
		"a log of two regions": {[]api.Configuration{nodeConfig("us-east", "a", hour, "logs[STOCK].regions=[eu-west, us-east]"), nodeConfig("eu-west", "b", hour, "logs[STOCK].regions=[eu-west, us-east]"), nodeConfig("ap-south", "c", hour, "regions=x")}, false, nil},
		"a field that is new":  {[]api.Configuration{nodeConfig("us-east", "a", hour, topics, "colour=red"), nodeConfig("eu-west", "b", hour, topics)}, false, nil},
	} {
		got := findProblems(api.Status{Configurations: c.all})
		v := api.Assessment{Troubles: got}
		if len(got) != len(c.texts) || v.Critical() != c.critical {
			t.Errorf("%s: %+v", name, got)
			continue
		}
		for i, text := range c.texts {
			if !strings.Contains(got[i].Text, text) {
				t.Errorf("%s: %q, want %q", name, got[i].Text, text)
			}
		}
	}
}

func TestManyDifferencesAreSummarized(t *testing.T) {
	var a, b []string
	for c := 'a'; c <= 'z'; c++ {
		a, b = append(a, string(c)+"=1"), append(b, string(c)+"=2")
	}
	got := findProblems(api.Status{Configurations: []api.Configuration{nodeConfig("us-east", "a", 9999, a...), nodeConfig("eu-west", "b", 9999, b...)}})
	if len(got) != maxDifferences+1 || !got[maxDifferences].Grave || !strings.Contains(got[maxDifferences].Text, "differ in 14 more fields") {
		t.Errorf("%d, %+v", len(got), got[len(got)-1])
	}
}

func TestMergeTakesOnlyEachNodesOwnConfiguration(t *testing.T) {
	own := api.Status{Region: "us-east", Node: "a", Configurations: []api.Configuration{nodeConfig("us-east", "a", 1)}}
	others := []Response{{Node: api.Node{Region: "eu-west", Name: "b"}, Status: api.Status{Region: "eu-west", Configurations: []api.Configuration{nodeConfig("eu-west", "b", 1), nodeConfig("us-east", "x", 1)}}}}
	var nodes []string
	for _, c := range Merge(own, nil, others).Configurations {
		nodes = append(nodes, c.Node)
	}
	if !slices.Equal(nodes, []string{"a", "b"}) {
		t.Errorf("%q", nodes)
	}
}
