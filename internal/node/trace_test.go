package node_test

import (
	"fmt"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// wantTrace checks that a message is traced to exactly these positions and group states.
func (w *deployment) wantTrace(at geo.Region, id string, want ...string) {
	w.t.Helper()
	var found []string
	for _, stream := range []string{"ORDERS@us-east", "ORDERS@eu-west", "ORDERS-DLQ@us-east"} {
		q := api.TraceQuery{Stream: stream, ID: id, Since: time.Now().Add(-time.Hour), Until: time.Now().Add(time.Hour)}
		page, err := w.nodes[at].Backend().Trace(w.t.Context(), q)
		if err != nil || page.Rest != nil {
			w.t.Fatalf("%s in %s: %+v, %v", id, stream, page, err)
		}
		for _, e := range page.Entries {
			text := fmt.Sprintf("%s/%d", e.Log, e.Offset)
			for _, g := range e.Groups {
				text += fmt.Sprintf(" %s %s in %s", g.Name, g.State, g.Region)
				if g.DeadLettered {
					text += " (dead-lettered)"
				}
				if g.SkippedCopy {
					text += " (copy)"
				}
			}
			found = append(found, text)
		}
		q.Until = time.Now().Add(-time.Minute)
		if page, err := w.nodes[at].Backend().Trace(w.t.Context(), q); err != nil || page.Read > 0 {
			w.t.Errorf("%s was read beyond a minute ago: %+v, %v", stream, page, err)
		}
	}
	if got := strings.Join(found, "; "); got != strings.Join(want, "; ") {
		w.t.Errorf("%s traces %s to %q", at, id, got)
	}
}
