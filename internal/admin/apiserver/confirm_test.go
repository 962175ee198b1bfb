package apiserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

func TestOnlyLeaderServesConfirmMetrics(t *testing.T) {
	b := orders("us-east", 9)
	counts := func(c *api.Confirmation) { c.Waiting, c.TimedOut, c.Refused = 7, 2, 3 }
	want := map[string]int{
		"rpo_zero": 0, "refusing": 0, "asynchronous": 1, "unconfirmed_offsets": 4, "waiting_acknowledgements": 7, "timeouts_total": 2, "refused_total": 3,
	}
	apitest.Confirmed(apitest.Asynchronous, counts)(&b.status.Logs[0])
	if problems, err := testutil.GatherAndLint(registry(t, b)); err != nil || len(problems) > 0 {
		t.Errorf("%v %v", err, problems)
	}
	_, body := fetch(t, serve(t, b), "GET", "/metrics", "")
	for name, value := range want {
		line := fmt.Sprintf("geomq_confirm_%s{log=\"ORDERS\",origin=\"us-east\",queue=\"0\",region=\"us-east\"} %d\n", name, value)
		if !strings.Contains(body, line) {
			t.Errorf("missing: %s", line)
		}
	}

	follower := orders("us-east", 9)
	apitest.Confirmed(apitest.Asynchronous, apitest.FromEvent)(&follower.status.Logs[0])
	if _, body := fetch(t, serve(t, follower), "GET", "/metrics", ""); strings.Contains(body, "geomq_confirm_") {
		t.Error("a follower serves the state of the last event")
	}
}
