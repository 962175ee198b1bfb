package configs

import (
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/geo/users"
)

// Otherwise the output grows with the product of the teams' rights and the logs.
func TestUsersWarningsListOnlySomeLogsAndTopics(t *testing.T) {
	var c Config
	for i := range 1000 {
		c.Logs = append(c.Logs, Log{Name: geo.LogName(fmt.Sprint("LOG", i)), Topics: []geo.Topic{geo.Topic(fmt.Sprint("topic", i))}})
	}
	d, err := users.New(nil, []users.Team{{Name: "shop", Publish: []geo.Topic{"other", "topic999"}, Read: []geo.LogName{"OTHER", "LOG999"}}}, false)
	if err != nil {
		t.Fatal(err)
	}
	warnings := c.UsersWarnings(d)
	if len(warnings) != 2 {
		t.Fatalf("got %d warnings, want 2", len(warnings))
	}
	for _, w := range warnings {
		if len(w.Text) > 500 {
			t.Errorf("the warning about %s has %d bytes", w.Path, len(w.Text))
		}
	}
}
