package admin

import (
	"strings"
	"testing"
	"time"
)

// They are reported both before and after the file starts refusing them.
func TestUnlistedClientsAreReported(t *testing.T) {
	now := time.Now()
	app := UnlistedClient{Address: "10.0.0.7", Client: "old app", Certificate: "CN=shop", Last: now}
	lost := UnlistedClient{Address: "10.0.0.8", User: "billing", Reason: "no user has this name and password", Last: now}
	long := UnlistedClient{Address: "10.0.0.9", Reason: "no user has this nkey", Last: now.Add(-time.Hour)}
	for _, c := range []struct {
		of   Unlisted
		want []string
	}{
		{Unlisted{}, []string{"none connected in the last 24 h: set unlisted: refuse"}},
		{Unlisted{Came: []UnlistedClient{app, app, app, app, app, app}}, []string{`"old app" from 10.0.0.7 with certificate "CN=shop", "old app"`, "and 1 more"}},
		{Unlisted{Refuses: true, Refused: []UnlistedClient{long}}, nil},
		{Unlisted{Refuses: true, Refused: []UnlistedClient{lost, long}}, []string{`recently rejected: 10.0.0.8 as "billing" (no user has this name and password)`}},
	} {
		st := Status{At: now, Unlisted: []Unlisted{c.of}}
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
