package copies

import (
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func TestTraceSearchesDelayedAndDeadLetterLogs(t *testing.T) {
	t.Parallel()
	var st api.Status
	for _, name := range []geo.LogName{"ORDERS", "ORDERS-DLQ", "ORDERS-LATER", "SHOP", "SHOP-LATER"} {
		st.Logs = append(st.Logs, api.Log{Log: name, Origin: "us-east", Region: "us-east", Stream: string(name) + "@us-east"})
	}
	for name, want := range map[string]string{
		"ORDERS":         "ORDERS ORDERS-DLQ ORDERS-LATER",
		"ORDERS-LATER":   "ORDERS-LATER",
		"ORDERS@us-east": "ORDERS", // offsets are those of one log
	} {
		var got []string
		for _, copies := range Searchable(&st, name) {
			got = append(got, string(copies[0].Log))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("--log %s searches %s", name, got)
		}
	}
}
