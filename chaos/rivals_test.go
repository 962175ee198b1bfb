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

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geotest"
)

// byGossip has regions find each other by gossip alone, wherever their nodes run.
func byGossip(c *configs.Config) { c.Link.Via = nil }

// replace starts a region's node again as on another machine, with an empty folder and
// addresses of its own, and leaves alone what runs under its name.
func (r *Regions) replace(t *testing.T, region string) *site {
	t.Helper()
	c, err := configs.Load(r.site(t, region).config)
	if err != nil {
		t.Fatal(err)
	}
	c.Data = filepath.Join(t.TempDir(), region)
	c.Listen = configs.Listen{NATS: geotest.FreePort(t), Cluster: geotest.FreePort(t), Gossip: geotest.FreePort(t), Admin: geotest.FreePort(t)}
	c.Advertise = configs.Advertise{}
	c.FillDefaults()
	s := write(t, c, region)
	r.launch(t, s)
	return s
}

// takes publishes n messages to a process, and tells why it doesn't take them.
func (s *site) takes(ctx context.Context, key string, n int) error {
	nc, err := nats.Connect(s.NATS)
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

// closed waits until a process says that it keeps its logs closed for another one's sake,
// and takes nothing.
func (s *site) closed(t *testing.T) {
	t.Helper()
	geotest.Await(t, 30*time.Second, func(ctx context.Context) error {
		answer, err := http.Get(s.Admin + "/readyz")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if why, err := io.ReadAll(answer.Body); err != nil || !strings.Contains(string(why), "stop one of the two") {
			return fmt.Errorf("readyz says %s, %v\n%s", why, err, s.process.Output())
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := s.takes(ctx, "closed", 1); err == nil {
		t.Error("it takes a message all the same")
	}
}

// tells waits until a command that asks at an address answers with text.
func tells(t *testing.T, admin, text string, command ...string) {
	t.Helper()
	geotest.Await(t, 20*time.Second, func(context.Context) error {
		if out, _ := geotest.Run(t, append(command, "--admin", admin)...); !strings.Contains(out, text) {
			return fmt.Errorf("geomq %v doesn't tell %q at %s:\n%s", command, text, admin, out)
		}
		return nil
	})
}

// A node seems lost and is replaced. When the old machine is back there are two of it: one
// has the logs open, the other says that it keeps them closed, however they meet. When that
// one is alone again it opens them, with all that was acknowledged by either.
func TestANodeRunsTwice(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: byGossip})
	old := r.site(t, "us-east")
	joined(t, r, "us-east", "eu-west") // eu-west has the control log, too
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(old.takes(t.Context(), "both have it ", 100))
	holds(t, r, NewHistory(), "eu-west", 100)
	r.Kill(t, "eu-west")
	must(old.takes(t.Context(), "only the old one has it ", 50))
	r.Stop(t, "us-east")
	r.Restart(t, "eu-west")
	replacement := r.replace(t, "us-east")
	replacement.awaitReady(t)
	must(replacement.takes(t.Context(), "since then ", 200))

	r.Continue(t, "us-east") // both are open
	old.closed(t)
	r.Kill(t, "us-east")
	r.Launch(t, "us-east") // it starts beside the other one
	old.closed(t)
	must(replacement.takes(t.Context(), "and on ", 100))
	holds(t, r, NewHistory(), "eu-west", 400)
	for _, admin := range []string{r.admin("eu-west"), old.Admin, replacement.Admin} {
		tells(t, admin, "SAFE to lose us-east: no, ≤ 50 entries of ORDERS@us-east are only in the process at "+old.Admin, "status")
		tells(t, admin, "runs twice", "status")
	}
	if out, _ := geotest.Run(t, "region", "ls", "--admin", old.Admin); strings.Contains(out, "joining") {
		t.Errorf("regions that are well are called new:\n%s", out)
	}
	tells(t, r.admin("eu-west"), "stop one of the two", "events", "--kind", "node.twin")

	replacement.process.Interrupt()
	old.awaitReady(t)
	holds(t, r, NewHistory(), "us-east", 400)
	records, err := r.ledger(t, "us-east")
	if err != nil || len(records) != 50 {
		t.Errorf("the ledger has %d of the 50 entries that only the old machine had: %v", len(records), err)
	}
	must(old.takes(t.Context(), "again ", 1))
	verified(t, r)
}
