package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// get returns the status and the body of a request to the admin API of us-east. user may be empty.
func (w *deployment) get(user, path string) (int, string) {
	w.t.Helper()
	request, _ := http.NewRequestWithContext(w.t.Context(), http.MethodGet, w.nodes["us-east"].Admin()+"/api/v1/"+path, nil)
	if user != "" {
		request.SetBasicAuth(user, "secret")
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		w.t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(body)
}

func TestBrowseMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	js := w.client("us-east")
	var middle time.Time
	for i := 1; i <= 300; i++ {
		subject, body := "orders.created", "{}"
		if i%100 == 7 {
			subject, body = "orders.rare", strings.Repeat("x", api.MaxPreview+1)
		}
		if i == 151 {
			middle = time.Now()
		}
		if _, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: subject, Data: []byte(body), Header: nats.Header{"N": {fmt.Sprint(i)}}}); err != nil {
			t.Fatal(err)
		}
	}
	page := func(query string) (p api.MessagePage, summary string) {
		t.Helper()
		if status, body := w.get("", "messages?stream=ORDERS@us-east&"+query); status != http.StatusOK || json.Unmarshal([]byte(body), &p) != nil {
			t.Fatalf("%s: %d %s", query, status, body)
		}
		var offsets []geo.Offset
		for _, m := range p.Messages {
			offsets = append(offsets, m.Offset)
		}
		return p, fmt.Sprint(p.Previous, offsets, p.Next)
	}
	for query, want := range map[string]string{
		"limit=2":                    "299 [299 300] 301",
		"limit=2&before=299":         "297 [297 298] 299",
		"limit=5&before=3":           "0 [1 2] 3",
		"before=1":                   "0 [] 1",
		"limit=2&from=10":            "10 [10 11] 12",
		"from=301&wait=10ms":         "301 [] 301",
		"subject=*.rare":             "0 [7 107 207] 301",
		"subject=*.rare&limit=2":     "107 [107 207] 301",
		"subject=orders.rare&from=8": "8 [107 207] 301",
		"limit=1&since=" + middle.UTC().Format(time.RFC3339Nano): "151 [151] 152",
	} {
		if _, got := page(query); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	if p, _ := page("from=7&limit=1"); len(p.Messages[0].Body) != api.MaxPreview || p.Messages[0].Size != api.MaxPreview+1 || !slices.Equal(p.Messages[0].Headers, [][2]string{{"N", "7"}}) {
		t.Errorf("a long message has %d of %d bytes, and the headers %q", len(p.Messages[0].Body), p.Messages[0].Size, p.Messages[0].Headers)
	}
	for _, query := range []string{"from=x", "from=1&before=2", "subject=a..b", "limit=0", "since=yesterday"} {
		if status, body := w.get("", "messages?stream=ORDERS@us-east&"+query); status != http.StatusBadRequest {
			t.Errorf("%s: %d %s", query, status, body)
		}
	}
	go w.execute("us-east", api.PublishRequest{Region: "us-east", Subject: "orders.test", Body: "hello"})
	if p, got := page("from=301&wait=20s"); got != "301 [301] 302" || string(p.Messages[0].Body) != "hello" {
		t.Errorf("following the log returned %s", got)
	}
}

func TestTeamSeesOnlyItsOwnInTheAdminAPI(t *testing.T) {
	t.Parallel()
	hash := quickHash(t, "secret")
	file := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf(`unlisted: allow
teams:
  - {name: shop, publish: [orders.shop.>], read: [ORDERS], groups: [BILLING]}
  - {name: people, publish: [hr.>], read: [HR], groups: [PAYROLL], create_groups: true}
users:
  - {name: alice, password: %s, team: shop}
  - {name: bob, password: %[1]s, team: people}
`, hash)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newDeployment(t, func(c *configs.Config) {
		c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg=="
		c.Logs = append(c.Logs, configs.Log{Name: "HR", Topics: []geo.Topic{"hr.>"}, Later: time.Hour})
	}, "us-east", "eu-west")
	for name, topic := range map[string]geo.Topic{"BILLING": "orders.>", "AUDIT": "orders.>", "PAYROLL": "hr.>"} {
		w.mustExecute("us-east", api.CreateGroupRequest{Name: name, Topic: topic, Scope: group.Once, AckWait: time.Minute, MaxAckPending: 10, MaxDeliver: 5})
	}
	do := func(user string, op api.Operation) error {
		c, err := apiclient.Login{User: user, Password: "secret"}.Client(w.nodes["us-east"].Admin(), nil)
		if err == nil {
			defer c.Close()
			_, err = c.Do(t.Context(), op, func(api.Step) {})
		}
		return err
	}
	mustDo := func(user string, op api.Operation) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error { return do(user, op) })
	}
	mustDo("alice", api.PublishRequest{Region: "us-east", Subject: "orders.shop.a", Headers: map[string]string{"Nats-Msg-Id": "first"}})
	mustDo("bob", api.PublishRequest{Region: "us-east", Subject: "hr.hired"})
	js := w.client("us-east")
	if _, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: "later.hr.raise", Header: nats.Header{"Deliver-After": {"30m"}}}); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		response, err := js.Conn().RequestWithContext(ctx, group.DeadLetterSubject("HR@us-east", "PAYROLL"), []byte(`{"offset":1,"deliveries":1}`))
		if err == nil && len(response.Data) > 0 {
			err = errors.New(string(response.Data))
		}
		return err
	})
	dial(t, w.nodes["eu-west"].NATS(), nats.UserInfo("alice", "secret"), nats.Name("shop-app"))
	dial(t, w.nodes["eu-west"].NATS(), nats.UserInfo("bob", "secret"), nats.Name("people-app"))

	for _, c := range []struct{ user, path, has, lacks string }{
		{"alice", "self", `"orders":["group/retry-dead","later/drop","message/publish"]`, "reset"},
		{"alice", "catalog", `"publish":["orders.shop.`, "HR"},
		{"alice", "catalog?region=eu-west", "ORDERS@us-east", "HR"},
		{"alice", "logs?scope=all", "ORDERS@eu-west", "HR"},
		{"alice", "groups", `"lag_seconds"`, "AUDIT"},
		{"alice", "groups/BILLING/history", `"ORDERS@us-east":1`, "HR"},
		{"alice", "messages?stream=ORDERS@us-east&region=eu-west", "orders.shop.a", "hr."},
		{"alice", "trace?stream=ORDERS@us-east&id=first&region=eu-west", "BILLING", "AUDIT"},
		{"alice", "clients?region=eu-west", `"name":"shop-app","user":"alice"`, "people"},
		{"", "clients?region=eu-west", `"name":"people-app","user":"bob","team":"people"`, "geomq sys"},
		{"alice", "later", `"waiting":0`, "hr."},
		{"bob", "later", "hr.raise", "orders"},
		{"bob", "entries/HR-DLQ@us-east/1", "PAYROLL", "error"},
	} {
		testkit.Await(t, startTimeout, func(context.Context) error {
			if status, body := w.get(c.user, c.path); status != http.StatusOK || !strings.Contains(body, c.has) || strings.Contains(body, c.lacks) {
				return fmt.Errorf("%s got %d %s for %s, which must have %s and not %s", c.user, status, body, c.path, c.has, c.lacks)
			}
			return nil
		})
	}
	for _, path := range []string{
		"status", "desk", "links", "events", "ledger", "backup", "digests?stream=ORDERS@us-east", "later/backlog", "durables/BILLING",
		"messages?stream=HR@us-east", "messages?stream=HR@us-east&region=eu-west", "messages?stream=ORDERS-DLQ@us-east", "messages?stream=GEOMQ@us-east",
		"entries/HR@us-east/1", "entries/HR@us-east/9", "entries/HR@us-east/1?region=eu-west", "entries/HR-DLQ@us-east/1", "entries/HR-LATER@us-east/1",
		"trace?stream=HR@us-east&id=x", "groups/AUDIT/dead-letters", "groups/AUDIT/history",
	} {
		if status, body := w.get("alice", path); status != http.StatusForbidden {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	drop, recall := api.DropDeadRequest{Name: "PAYROLL", Log: "HR-DLQ@us-east", Offset: 1}, api.DropDelayedRequest{Log: "HR-LATER@us-east", Offset: 1}
	for _, op := range []api.Operation{
		drop, recall, api.PublishRequest{Region: "eu-west", Subject: "orders.other"}, api.RetryDeadRequest{Name: "PAYROLL", Region: "us-east"},
		api.ResetGroupRequest{Name: "BILLING", Now: true}, api.DeleteGroupRequest{Name: "BILLING"}, api.PurgeRequest{Log: "ORDERS@us-east", Before: 2},
	} {
		if err := do("alice", op); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("%s: %v", op.Verb(), err)
		}
	}
	if err := do("bob", api.DropDeadRequest{Name: "PAYROLL", Log: "ORDERS@us-east", Offset: 1}); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("dropping a message of another team's log: %v", err)
	}
	if err := do("bob", api.DropDeadRequest{Name: "PAYROLL", Log: "HR@us-east", Offset: 1}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("dropping a message that is not a dead letter: %v", err)
	}
	w.mustExecute("eu-west", api.BackupDoneRequest{Region: "us-east", ID: "1"})
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, metrics := w.get("", "../../metrics")
		for _, want := range []string{
			`geomq_group_dead_letters_total{group="PAYROLL",region="us-east"} 1`, `geomq_group_dead_letters_total{group="BILLING",region="us-east"} 0`,
			`geomq_group_lag_seconds{group="BILLING",log="ORDERS",origin="us-east"`, `geomq_backup_timestamp_seconds{region="us-east"}`,
		} {
			if !strings.Contains(metrics, want) {
				return fmt.Errorf("the metrics lack %s", want)
			}
		}
		return nil
	})
	mustDo("bob", drop)
	mustDo("bob", recall)
	mustDo("bob", api.ResetGroupRequest{Name: "PAYROLL", Beginning: true})
	if _, body := w.get("bob", "groups/PAYROLL/dead-letters"); !strings.Contains(body, "[]") {
		t.Errorf("after the drop: %s", body)
	}
}
