//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// example builds a program from the examples directory.
func example(t *testing.T, name string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), name)
	if out, err := exec.Command("go", "build", "-C", "../../examples", "-o", program, "./"+name).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// billing starts regions with the consumer group that the examples use, and returns their URLs.
func billing(t *testing.T) (r *Regions, urls string) {
	t.Helper()
	r = StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = 2 * time.Second }})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	if out, code := testkit.Run(t, "group", "create", "BILLING", "--topic", "orders.created.*", "--max-deliver", "20", "--ack-wait", "5s", "--yes", "--admin", r.admins()); code != 0 {
		t.Fatal(out)
	}
	var all []string
	for _, region := range r.All() {
		all = append(all, region.NATS)
	}
	return r, strings.Join(all, ",")
}

// awaitOutput waits until a program's output matches pattern the given number of times.
func awaitOutput(t *testing.T, p *testkit.Process, times int, pattern string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	testkit.Await(t, 4*time.Minute, func(context.Context) error {
		out := p.Output()
		if n := len(wanted.FindAllString(out, times)); n < times {
			return fmt.Errorf("%q matched %d times, want %d; recent output:\n%s", pattern, n, times, out[max(len(out)-3000, 0):])
		}
		return nil
	})
}

// While examples/orders handles 30,000 orders, its region is killed, restarted and then paused for 40 s. Each order
// must be stored once, and be billed or dead-lettered.
func TestSlowOrdersAreStoredOnceAndBilled(t *testing.T) {
	t.Parallel()
	program := example(t, "orders")
	r, urls := billing(t)
	app := testkit.StartCommand(t, exec.Command(program, urls, filepath.Join(t.TempDir(), "orders.db"), "30000"))
	awaitOutput(t, app, 1, `(?m)^\d{4} orders, `)
	r.Kill(t, "us-east")
	awaitOutput(t, app, 3, "moved from=us-east to=eu-west") // producer, reader and member
	r.AwaitFailover(t, time.Minute, "us-east", "eu-west", "eu-west")
	r.Restart(t, "us-east")
	awaitOutput(t, app, 1, "moved from=eu-west to=us-east")
	r.Stop(t, "us-east")
	after(t, 40*time.Second)
	r.Continue(t, "us-east")
	awaitOutput(t, app, 4, "moved from=us-east to=eu-west")
	awaitOutput(t, app, 1, `(?m)^30000 orders, 0 duplicates, 29970 billed, [1-9]`)
	eu, err := apiclient.NewClient(r.admin("eu-west"))
	if err != nil {
		t.Fatal(err)
	}
	defer eu.Close()
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error { // the duplicates that us-east brings back must have no effect
		groups, err := eu.Groups(ctx)
		if err != nil || slices.ContainsFunc(groups[0].Parts, func(p api.GroupPart) bool { return p.Left > 0 }) {
			return fmt.Errorf("a backlog remains: %+v, %w", groups, err)
		}
		letters, err := eu.DeadLetters(ctx, "BILLING", 1000)
		reasons := map[string]bool{}
		for _, l := range letters {
			reasons[l.Reason] = true
		}
		if err == nil && len(reasons) != 30 {
			err = fmt.Errorf("want 30 dead-lettered orders, got %+v", letters)
		}
		return err
	})
	awaitOutput(t, app, strings.Count(app.Output(), "30000 orders, 0 duplicates")+2, "30000 orders, 0 duplicates, ")
}

// examples/plain/tour.mjs places and bills 200 orders while its region is killed.
func TestSlowJavaScriptTour(t *testing.T) {
	t.Parallel()
	needsNATSJS(t)
	r, urls := billing(t)
	dir := t.TempDir()
	modules, _ := filepath.Abs("natsjs/node_modules") // fails only without a working directory
	if err := errors.Join(os.CopyFS(dir, os.DirFS("../../examples/plain")), os.Symlink(modules, filepath.Join(dir, "node_modules"))); err != nil {
		t.Fatal(err)
	}
	app := testkit.StartCommand(t, exec.Command("node", filepath.Join(dir, "tour.mjs"), urls, "200"))
	awaitOutput(t, app, 40, "placed .* in ORDERS@us-east")
	r.Kill(t, "us-east")
	awaitOutput(t, app, 200, "placed ")
	testkit.Await(t, time.Minute, func(context.Context) error {
		out := app.Output()
		for n, placed := range regexp.MustCompile(`placed (\S+)`).FindAllStringSubmatch(out, -1) {
			end := "billed "
			if n%50 == 49 {
				end = "given up "
			}
			if !strings.Contains(out, end+placed[1]) {
				return fmt.Errorf("order %d, %s, is not %s", n+1, placed[1], end)
			}
		}
		return nil
	})
}

// examples/shop writes orders to SQLite and publishes a transactional message for each. It is killed ten times, and its
// region once. Exactly the paid orders must have a message.
func TestSlowTransactionalMessagesMatchDatabase(t *testing.T) {
	dir, program := t.TempDir(), example(t, "shop")
	r := StartRegions(t, Options{Configure: enableDelayed})
	p := &delayedLoad{Regions: r, clients: map[string]jetstream.JetStream{}}
	var urls []string
	for _, region := range r.All() {
		p.clients[region.Name], urls = connect(t, region), append(urls, region.NATS)
	}
	opens := func(orders int) *testkit.Process {
		return testkit.StartCommand(t, exec.Command(program, strings.Join(urls, ","), filepath.Join(dir, "shop.db"), fmt.Sprint(orders)))
	}
	messages := func(ctx context.Context) map[string]bool {
		all := map[string]bool{}
		for origin := range p.clients {
			for id := range p.arrivals(ctx, t, "eu-west", origin) {
				all[id] = true
			}
		}
		return all
	}
	for run := range 10 {
		before := len(messages(t.Context()))
		s := opens(1_000_000)
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			if n := len(messages(ctx)); n < before+20 {
				return fmt.Errorf("%d new messages in run %d, after %d", n-before, run, before)
			}
			return nil
		})
		if run == 4 {
			r.Kill(t, "us-east")
		}
		s.Kill()
	}
	r.Restart(t, "us-east")
	opens(0)
	eu, err := apiclient.NewClient(r.admin("eu-west"))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, 3*time.Minute, func(ctx context.Context) error {
		list, err := eu.Delayed(ctx, "", 1)
		if err == nil && list.Waiting > 0 {
			err = fmt.Errorf("%d messages wait", list.Waiting)
		}
		return err
	})
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		reply, err := p.clients["us-east"].Conn().RequestWithContext(ctx, "shop.orders", nil)
		if err != nil {
			return err
		}
		delivered := messages(ctx)
		t.Logf("%d messages", len(delivered))
		for id := range strings.FieldsSeq(string(reply.Data)) {
			if !delivered[id] {
				err = errors.Join(err, fmt.Errorf("I1: order %s was paid, and has no message", id))
			}
			delete(delivered, id)
		}
		for id := range delivered {
			err = errors.Join(err, fmt.Errorf("I2: message %s is there without an order that was paid", id))
		}
		return err
	})
}
