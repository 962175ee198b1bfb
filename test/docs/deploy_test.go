package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo/gateway"
	"geomq/internal/admin/gatewayhttp"
)

// Alerts and dashboards must use metrics that exist and link to runbook sections that exist.
func TestAlertsAndDashboardsUseServedMetrics(t *testing.T) {
	var served []string
	for _, line := range servedMetrics(t) {
		name, _, _ := strings.Cut(line, " ")
		served = append(served, name)
		if strings.Contains(line, "| histogram |") {
			served = append(served, name+"_bucket")
		}
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(gatewayhttp.Collector{Source: func() gateway.Status { return gateway.Status{} }})
	ofGateways, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range ofGateways {
		served = append(served, family.GetName())
	}
	rules := read(t, "deploy/prometheus/geomq.yml")
	names := regexp.MustCompile(`\bgeomq_[a-z_]+`).FindAllString(rules+read(t, "deploy/grafana/geomq.json"), -1)
	if len(names) < 10 {
		t.Fatalf("found only %q", names)
	}
	for _, name := range names {
		if !slices.Contains(served, name) {
			t.Errorf("no node or gateway serves %s", name)
		}
	}
	alerts, runbooks := strings.Count(rules, "- alert:"), regexp.MustCompile(`runbook: (\S+)#(\S+)`).FindAllStringSubmatch(rules, -1)
	if len(runbooks) != alerts {
		t.Errorf("%d alerts have %d runbook links", alerts, len(runbooks))
	}
	for _, runbook := range runbooks {
		if !slices.Contains(anchors(read(t, runbook[1])), runbook[2]) {
			t.Errorf("%s has no heading #%s", runbook[1], runbook[2])
		}
	}
}
