package docs

import (
	"bufio"
	"bytes"
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiserver"
	"geomq/internal/admin/apitest"
	"geomq/internal/sys/membudget"
)

func TestOptionsTableMatchesReference(t *testing.T) {
	rows := table(read(t, "docs/reference.md"), "## Every option")
	chinese := table(read(t, "docs/reference.zh-CN.md"), "## 全部配置项")
	reference := configs.Reference()
	if len(rows) != len(reference) || len(chinese) != len(reference) {
		t.Fatalf("%d and %d rows for %d options", len(rows), len(chinese), len(reference))
	}
	for i, f := range reference {
		if want := []string{f.Path, f.Default, f.Text}; !slices.Equal(rows[i], want) {
			t.Errorf("docs/reference.md has %q, the reference %q", rows[i], want)
		}
		if !slices.Equal(chinese[i][:1], []string{f.Path}) {
			t.Errorf("docs/reference.zh-CN.md has %q where the reference has %q", chinese[i], f.Path)
		}
	}
}

func TestOtherOptionsTablesMatchReferences(t *testing.T) {
	for _, c := range []struct {
		page, heading string
		reference     []configs.Field
	}{
		{"docs/reference.md", "### Standalone gateway options", configs.GatewayReference()},
		{"docs/security.md", "## The users file", configs.UsersReference()},
	} {
		var want [][]string
		for _, f := range c.reference {
			want = append(want, []string{f.Path, f.Default, f.Text})
		}
		if rows := table(read(t, c.page), c.heading); !slices.EqualFunc(rows, want, slices.Equal) {
			t.Errorf("%s in %s has\n%q\nthe reference\n%q", c.heading, c.page, rows, want)
		}
	}
}

// Its blocks must equal those of README.md, which TestTutorialSessionsRun runs.
func TestChineseTourMatchesEnglish(t *testing.T) {
	var run []string
	for _, b := range blocksIn(read(t, "README.md"), "console") {
		run = append(run, b.text())
	}
	for _, b := range blocksIn(read(t, "README.zh-CN.md"), "console") {
		if !slices.Contains(run, b.text()) {
			t.Errorf("README.zh-CN.md, line %d: README.md has no such block", b.line)
		}
	}
}

func TestMetricsTableMatchesServedMetrics(t *testing.T) {
	rows := table(read(t, "docs/monitoring.md"), "## Metrics")
	var listed []string
	for _, row := range rows {
		listed = append(listed, strings.Join(row, " | "))
	}
	slices.Sort(listed)
	served := servedMetrics(t)
	for _, line := range served {
		if !slices.Contains(listed, line) {
			t.Errorf("not in the table: %s", line)
		}
	}
	for _, line := range listed {
		if !slices.Contains(served, line) {
			t.Errorf("in the table, but not served: %s", line)
		}
	}
}

// servedMetrics lists "name | type | help" for every geomq metric, including optional ones.
func servedMetrics(t *testing.T) []string {
	t.Helper()
	latency := apiserver.NewPublishLatency()
	latency.Observer(geo.CommitLog{Log: "ORDERS", Origin: "eu-west"})
	collectors := []prometheus.Collector{latency}
	collectors = append(collectors, apiserver.MemoryCollectors(membudget.New(1<<30))...)
	handlers := apitest.NewHandlers(nil)
	api.Handle[api.ListGroups](handlers, fullBackend{}.Groups)
	server, err := apiserver.New(apiserver.Config{Listen: "127.0.0.1:0", Backend: fullBackend{}, Handlers: handlers, Collectors: collectors, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	response, err := http.Get(server.URL() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	helps := map[string]string{}
	var all []string
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		fields := strings.SplitN(lines.Text(), " ", 4)
		switch {
		case len(fields) < 4 || !strings.HasPrefix(fields[2], "geomq_"):
		case fields[1] == "HELP":
			helps[fields[2]] = fields[3]
		case fields[1] == "TYPE":
			all = append(all, fields[2]+" | "+fields[3]+" | "+helps[fields[2]])
		}
	}
	slices.Sort(all)
	return all
}

// fullBackend is a node whose log and link report every optional value.
type fullBackend struct{}

func (fullBackend) Local() api.Status {
	n, seconds := uint64(1), 1.0
	return api.Status{
		At: time.Now(), Region: "eu-west", Node: "eu-west-1",
		Regions: []api.Region{{Name: "eu-west", Configured: true}},
		Logs: []api.Log{{Log: "ORDERS", Queue: "0", Origin: "us-east", Region: "eu-west", Role: api.RoleReplica,
			Stream: "ORDERS@us-east", State: api.LogOpen, LastTime: time.Now(), Ledger: &api.LedgerCount{}, Waiting: &api.Waiting{}, Scrub: &api.Scrub{}, Confirm: &api.Confirmation{}}},
		Links: []api.Link{{Log: "ORDERS", Queue: "0", Origin: "us-east", From: "us-east", To: "eu-west", State: api.LinkStreaming,
			LagEntries: &n, MaxRate: n, HeldBack: api.HeldByCap, Path: &api.Path{Congestion: "bbr", MTU: 1400},
			LagBytes: &n, LagSeconds: &seconds, RTTSeconds: &seconds, LastHeartbeat: time.Now(),
			Refused: map[string]uint64{"lost": 1}}},
		Certificates: []api.Certificate{{Region: "eu-west", Node: "eu-west-1", Until: time.Now()}},
		Holds:        []api.RetentionHold{{Region: "eu-west", Log: "ORDERS@eu-west", By: api.WaitsForGroup, Name: "billing"}},
		Unlisted:     []api.Unlisted{{Region: "eu-west", Node: "eu-west-1"}},
		Disks:        []api.Disk{{Region: "eu-west", Node: "eu-west-1", State: api.DiskOK, Free: 1, Total: 2}},
	}
}

func (e fullBackend) Regions() []api.Region      { return e.Local().Regions }
func (e fullBackend) Links() []api.Link          { return e.Local().Links }
func (fullBackend) Brakes() []gateway.Throttle   { return nil }
func (fullBackend) Peers() []api.Node            { return nil }
func (fullBackend) Ready() error                 { return nil }
func (fullBackend) Lease() (time.Duration, bool) { return 0, false }

func (e fullBackend) LocalOf(string) api.Status         { return e.Local() }
func (fullBackend) RecordOperation(api.OperationRecord) {}
func (fullBackend) LastBackup() time.Time               { return time.Now() }

func (fullBackend) Report(bool) *serving.Report { return nil }

func (fullBackend) Groups(context.Context) ([]api.Group, error) {
	return []api.Group{{Name: "BILLING", MaxDeliver: 5, Parts: []api.GroupPart{{Log: "ORDERS@us-east", Region: "eu-west"}}}}, nil
}

func TestEveryCauseIsExplained(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(module(), "mirror", "cause.go"), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var causes []string
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			return true
		}
		if value, ok := spec.Values[0].(*ast.BasicLit); ok && value.Kind == token.STRING {
			cause, _ := strconv.Unquote(value.Value) // it was parsed
			causes = append(causes, cause)
		}
		return true
	})
	var explained []string
	for _, row := range slices.Concat(
		table(read(t, "docs/reference.md"), "## Transient link errors"),
		table(read(t, "docs/on-call.md"), "### Causes that halt a link"),
	) {
		explained = append(explained, strings.Split(row[0], between)...)
	}
	if len(causes) < 10 || !slices.Equal(causes, explained) {
		t.Errorf("package mirror has the causes\n%q, docs/reference.md and docs/on-call.md explain\n%q", causes, explained)
	}
}
