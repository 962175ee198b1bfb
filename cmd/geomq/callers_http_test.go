package main

import (
	"go/ast"
	"go/constant"
	"go/types"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/admin/gatewayhttp"
)

// routeLines describes the HTTP routes of nodes, gateways and the NATS monitoring port.
func routeLines(t *testing.T, m *goModule) (lines []string) {
	for _, pattern := range newDeployment(t, 1).regions["us-east"].server.Routes() {
		lines = append(lines, "route of admin "+pattern)
	}
	for server, path := range map[string]string{
		"admin/gatewayhttp": "geomq/internal/admin/gatewayhttp",
		"monitoring":        "geomq/broker/access",
	} {
		m.inspect(t, path, func(node ast.Node, info *types.Info) {
			if pattern, ok := routePattern(node, info); ok {
				lines = append(lines, "route of "+server+" "+pattern)
			}
		})
	}
	return lines
}

// routePattern returns the constant pattern that node passes to a ServeMux, or that is its key in a
// table of handlers.
func routePattern(node ast.Node, info *types.Info) (pattern string, ok bool) {
	switch node := node.(type) {
	case *ast.CallExpr:
		method, isMethod := node.Fun.(*ast.SelectorExpr)
		if isMethod && len(node.Args) == 2 && strings.HasPrefix(method.Sel.Name, "Handle") &&
			types.TypeString(info.TypeOf(method.X), nil) == "*net/http.ServeMux" {
			return stringConstant(node.Args[0], info)
		}
	case *ast.KeyValueExpr:
		_, isRow := node.Value.(*ast.CompositeLit)
		pattern, ok = stringConstant(node.Key, info)
		return pattern, ok && isRow && strings.HasPrefix(pattern, "/")
	}
	return "", false
}

func stringConstant(e ast.Expr, info *types.Info) (string, bool) {
	value := info.Types[e].Value
	if value == nil || value.Kind() != constant.String {
		return "", false
	}
	return constant.StringVal(value), true
}

var (
	metricSample     = regexp.MustCompile(`(?m)^(geomq_\w+)(?:{(.*)})? `)
	metricLabelValue = regexp.MustCompile(`="[^"]*"`)
	metricTableRow   = regexp.MustCompile("(?m)^\\| `(geomq_\\w+)` \\|")
)

// metricLines describes the metrics of a node and of a gateway, with their label names. It fails
// the test if a documented metric is not served, because that metric would never be recorded.
func metricLines(t *testing.T) (lines []string) {
	var names []string
	for _, url := range []string{nodeWithAllMetrics(t), gatewayWithAllMetrics(t)} {
		for _, sample := range metricSample.FindAllStringSubmatch(scrapeMetrics(t, url), -1) {
			names = append(names, sample[1])
			lines = append(lines, "metric "+sample[1]+" "+metricLabelValue.ReplaceAllString(sample[2], ""))
		}
	}
	docs, err := os.ReadFile("../../docs/monitoring.md")
	rows := metricTableRow.FindAllStringSubmatch(string(docs), -1)
	if len(rows) == 0 {
		t.Fatalf("found no table of metrics in docs/monitoring.md: %v", err)
	}
	for _, row := range rows {
		if !slices.Contains(names, row[1]) && !slices.Contains(names, row[1]+"_bucket") {
			t.Errorf("metric %s is documented but not served; if it is optional, enable it in nodeWithAllMetrics", row[1])
		}
	}
	return lines
}

// nodeWithAllMetrics returns the URL of a fake node whose status enables every optional metric.
func nodeWithAllMetrics(t *testing.T) string {
	d := newDeployment(t, 1)
	d.regions["eu-west"].change = func(st *api.Status) {
		st.Logs[0].Ledger, st.Logs[0].Scrub, st.Logs[0].Waiting = &api.LedgerCount{}, &api.Scrub{}, &api.Waiting{}
		st.Logs[0].Confirm = &api.Confirmation{}
		st.Links[0].RTTSeconds, st.Links[0].LastHeartbeat = new(1.0), noon
		st.Links[0].Refused = map[string]uint64{"lost": 1}
		st.Links[0].MaxRate, st.Links[0].HeldBack = 1, "nothing"
		st.Links[0].Path = &api.Path{Congestion: "bbr", MTU: 1400}
		st.Certificates = []api.Certificate{{Region: "eu-west", Node: "eu-west-1", Until: noon}}
		st.Unlisted = []api.Unlisted{{Region: "eu-west", Node: "eu-west-1"}}
		st.Holds = []api.RetentionHold{{Region: "eu-west", Log: "ORDERS@eu-west", By: api.WaitsForGroup, Name: "billing"}}
		st.Disks = []api.Disk{{Region: "eu-west", Node: "eu-west-1", State: api.DiskOK, Free: 1, Total: 2}}
	}
	return d.url("eu-west")
}

// gatewayWithAllMetrics returns the URL of a fake gateway whose status enables every optional metric.
func gatewayWithAllMetrics(t *testing.T) string {
	server, err := gatewayhttp.New("127.0.0.1:0", func() gateway.Status {
		return gateway.Status{Closed: map[gateway.Cause]uint64{gateway.CauseNone: 1}, Backends: []gateway.BackendStatus{{Name: "a"}}}
	})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- server.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return "http://" + server.Addr()
}

func scrapeMetrics(t *testing.T, url string) string {
	t.Helper()
	response, err := http.Get(url + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
