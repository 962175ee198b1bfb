package assess

import (
	"strings"
	"testing"
	"time"

	"geomq/internal/admin/api"
)

// They are reported both before and after the file starts refusing them.
func TestUnlistedClientsAreReported(t *testing.T) {
	now := time.Now()
	app := api.UnlistedClient{Address: "10.0.0.7", Client: "old app", Certificate: "CN=shop", Last: now}
	lost := api.UnlistedClient{Address: "10.0.0.8", User: "billing", Reason: "no user has this name and password", Last: now}
	long := api.UnlistedClient{Address: "10.0.0.9", Reason: "no user has this nkey", Last: now.Add(-time.Hour)}
	for _, c := range []struct {
		of   api.Unlisted
		want []string
	}{
		{api.Unlisted{}, []string{"none connected in the last 24 h: set unlisted: refuse"}},
		{api.Unlisted{Came: []api.UnlistedClient{app, app, app, app, app, app}}, []string{`"old app" from 10.0.0.7 with certificate "CN=shop", "old app"`, "and 1 more"}},
		{api.Unlisted{Harmless: true, Came: []api.UnlistedClient{app}}, nil},
		{api.Unlisted{Refuses: true, Refused: []api.UnlistedClient{long}}, nil},
		{api.Unlisted{Refuses: true, Refused: []api.UnlistedClient{lost, long}}, []string{`recently rejected: 10.0.0.8 as "billing" (no user has this name and password)`}},
	} {
		st := api.Status{At: now, Unlisted: []api.Unlisted{c.of}}
		found := findProblems(st)
		if len(found) != min(1, len(c.want)) || len(found) > 0 && found[0].Grave {
			t.Fatalf("%+v: got %+v", c.of, found)
		}
		for _, text := range c.want {
			if !strings.Contains(found[0].Text, text) {
				t.Errorf("%q is not in %q", text, found[0].Text)
			}
		}
	}
}
