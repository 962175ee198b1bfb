package chaos

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// byGossip makes regions discover each other's addresses only through gossip.
func byGossip(c *configs.Config) { c.Link.Via = nil }

// replace starts a second node with a region's name, an empty data directory and new addresses. The original keeps
// running.
func (r *Regions) replace(t *testing.T, region string) *site {
	t.Helper()
	c, err := configs.Load(r.site(t, region).config)
	if err != nil {
		t.Fatal(err)
	}
	c.Data = filepath.Join(t.TempDir(), region)
	testkit.ReservePorts(t, c)
	c.FillDefaults()
	s := writeConfig(t, c, region)
	s.launch(t)
	return s
}

// publish publishes n messages to the process.
func (s *site) publish(ctx context.Context, key string, n int) error {
	nc, err := testkit.Connect(s.NATS)
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return err
	}
	for i := range n {
		if _, err := js.Publish(ctx, "orders.created", []byte(key), jetstream.WithMsgID(fmt.Sprint(key, i)), jetstream.WithRetryAttempts(0)); err != nil {
			return err
		}
	}
	return nil
}

// awaitClosed waits until the process reports that a duplicate node keeps its logs closed, and checks that it rejects
// publishes.
func (s *site) awaitClosed(t *testing.T) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
		answer, err := http.Get(s.Admin + "/readyz")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if why, err := io.ReadAll(answer.Body); err != nil || !strings.Contains(string(why), "stop one of the two") {
			return fmt.Errorf("readyz reports %s, %v\n%s", why, err, s.process.Output())
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := s.publish(ctx, "closed", 1); err == nil {
		t.Error("the closed node accepted a message")
	}
}

// awaitTextAt waits until the output of a command against an admin address contains text.
func awaitTextAt(t *testing.T, admin, text string, command ...string) {
	t.Helper()
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		if out, _ := testkit.Run(t, append(command, "--admin", admin)...); !strings.Contains(out, text) {
			return fmt.Errorf("the output of geomq %v does not contain %q at %s:\n%s", command, text, admin, out)
		}
		return nil
	})
}

// A node that seems dead is replaced, and then returns. In whichever order the duplicates start, one keeps its logs
// open and the other reports them closed. Once alone, that one opens them with the messages that either has
// acknowledged.
func TestDuplicateNodeKeepsLogsClosed(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		byGossip(c)
		c.Logs[0].DedupeWindow = time.Second // the old node refuses the IDs of its own orphans for so long
	}})
	old := r.site(t, "us-east")
	awaitJoined(t, r, "us-east", "eu-west") // eu-west has the control log, too
	must.NoError(t, old.publish(t.Context(), "both have it ", 100))
	holds(t, r, NewHistory(), "eu-west", 100)
	r.Kill(t, "eu-west")
	must.NoError(t, old.publish(t.Context(), "only the old one has it ", 50))
	r.Stop(t, "us-east")
	r.Restart(t, "eu-west")
	replacement := r.replace(t, "us-east")
	replacement.awaitReady(t)
	must.NoError(t, replacement.publish(t.Context(), "since then ", 200))

	r.Continue(t, "us-east") // both are open
	old.awaitClosed(t)
	r.Kill(t, "us-east")
	r.Launch(t, "us-east") // starts while the replacement is running
	old.awaitClosed(t)
	must.NoError(t, replacement.publish(t.Context(), "and on ", 100))
	holds(t, r, NewHistory(), "eu-west", 400)
	for _, admin := range []string{r.admin("eu-west"), old.Admin, replacement.Admin} {
		awaitTextAt(t, admin, "SAFE to lose us-east: no, ≤ 50 entries of ORDERS@us-east are only in the process at "+old.Admin, "status")
		awaitTextAt(t, admin, "runs twice", "status")
	}
	if out, _ := testkit.Run(t, "region", "ls", "--admin", old.Admin); strings.Contains(out, "joining") {
		t.Errorf("healthy regions are shown as joining:\n%s", out)
	}
	awaitTextAt(t, r.admin("eu-west"), "stop one of the two", "events", "--kind", "node.twin")

	replacement.process.Interrupt()
	old.awaitReady(t)
	holds(t, r, NewHistory(), "us-east", 450) // with the 50 that it has republished
	records, err := r.ledger(t, "us-east")
	if err != nil || len(records) != 50 {
		t.Errorf("the ledger has %d of the 50 entries that only the old machine had: %v", len(records), err)
	}
	must.NoError(t, old.publish(t.Context(), "again ", 1))
	verified(t, r)
}
