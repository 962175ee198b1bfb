//go:build slow && lint

package lint

import (
	"maps"
	"strings"
	"testing"
)

// upgradeOf returns the manifests of a release that runs a cluster in us-east, with changed values.
func upgradeOf(t *testing.T, change string) map[string]string {
	t.Helper()
	values := parsed(t, `{regions: [us-east], run: {us-east: {brokers: 3}}, config: {insecure: true}, gossip: {secret: key}}`)
	maps.Copy(values, parsed(t, change))
	return manifests(t, values)
}

func TestSlowChartRestartsTheBrokersOfASingleRegionItself(t *testing.T) {
	all := upgradeOf(t, "{}")
	for name, wants := range map[string][]string{
		"Job 2026-hold":           {`"kubernetes","hold","us-east","--generation=1"`},
		"Job 2026-restart":        {`["kubernetes","restart","us-east"]`},
		"Role 2026-geomq-rollout": {`"resourceNames":["us-east-1","us-east-2","us-east-3"],"resources":["pods"],"verbs":["get","delete"]`},
		"StatefulSet us-east":     {`"geomq/generation":"1"`, `"geomq/brokers":"3"`},
	} {
		for _, want := range wants {
			if !strings.Contains(all[name], want) {
				t.Errorf("%s does not contain %s: %s", name, want, all[name])
			}
		}
	}
	if strings.Contains(all["StatefulSet us-east"], "updateStrategy") {
		t.Error("Helm would end the hold when it applies the StatefulSet")
	}
	if job, found := upgradeOf(t, "upgradeJobs: false")["Job 2026-hold"]; found {
		t.Errorf("a release without jobs has %s", job)
	}
}

func TestSlowChartRefusesDowntimeUntilItIsAccepted(t *testing.T) {
	const (
		joined = "join: ['a:7946'], run: {us-east: {brokers: 1, addresses: [a]}}, "
		two    = joined + "regions: [us-east, eu-west], "
		three  = joined + "regions: [us-east, eu-west, ap-south], "
		log    = "logs: [{name: ORDERS, topics: [a], "
	)
	for change, want := range map[string]string{
		"":                                       "us-east is the only region",
		"acceptDowntime: true":                   "",
		two:                                      "",
		two + log + "confirm: {regions: 1}}]":    "ORDERS refuses publishes",
		three + log + "confirm: {regions: 1}}]":  "",
		three + log + "confirm: {regions: 2}}]":  "ORDERS refuses publishes",
		"witnesses: [w], run: {w: {brokers: 1}}": "",

		two + log + "confirm: {regions: 1}}], acceptDowntime: true":           "",
		two + log + "confirm: {regions: 1, fallback: async}}]":                "",
		three + log + "confirm: {regions: 1}, regions: [us-east, eu-west]}]":  "ORDERS refuses publishes",
		three + log + "confirm: {regions: 1}, regions: [eu-west, ap-south]}]": "",
	} {
		job := upgradeOf(t, "{"+change+"}")["Job 2026-hold"]
		refuses := strings.Contains(job, "--refuse=")
		if job == "" || refuses != (want != "") || !strings.Contains(job, want) {
			t.Errorf("%s: want the refusal %q in %s", change, want, job)
		}
	}
}
