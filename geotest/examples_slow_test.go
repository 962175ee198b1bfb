//go:build slow

package geotest

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/admin"
)

// TestSlowAnOrderAndItsMessageNeverPart: natsgo/shop writes orders into SQLite and publishes a message for each. It is killed
// ten times, and its region once. In the end there is a message for each order that was paid, and no other one.
func TestSlowAnOrderAndItsMessageNeverPart(t *testing.T) {
	folder := t.TempDir()
	program := filepath.Join(folder, "shop")
	if out, err := exec.Command("go", "build", "-C", "natsgo", "-o", program, "./shop").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	r := StartRegions(t, Options{Configure: postpones})
	p := &postponed{Regions: r, clients: map[string]jetstream.JetStream{}}
	var urls []string
	for _, region := range r.All() {
		p.clients[region.Name], urls = connect(t, region), append(urls, region.NATS)
	}
	opens := func(orders int) *Process {
		return start(t, exec.Command(program, strings.Join(urls, ","), filepath.Join(folder, "shop.db"), fmt.Sprint(orders)))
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
	for life := range 10 {
		before := len(messages(t.Context()))
		s := opens(1_000_000)
		Await(t, time.Minute, func(ctx context.Context) error {
			if n := len(messages(ctx)); n < before+20 {
				return fmt.Errorf("%d messages have come in life %d, behind %d", n-before, life, before)
			}
			return nil
		})
		if life == 4 {
			r.Kill(t, "us-east")
		}
		s.Kill()
	}
	r.Restart(t, "us-east")
	opens(0)
	eu, err := admin.NewClient(r.admin("eu-west"))
	if err != nil {
		t.Fatal(err)
	}
	Await(t, 3*time.Minute, func(ctx context.Context) error {
		list, err := eu.Later(ctx, "", 1)
		if err == nil && list.Waiting > 0 {
			err = fmt.Errorf("%d messages wait", list.Waiting)
		}
		return err
	})
	Await(t, time.Minute, func(ctx context.Context) error {
		reply, err := p.clients["us-east"].Conn().RequestWithContext(ctx, "shop.orders", nil)
		if err != nil {
			return err
		}
		came := messages(ctx)
		t.Logf("%d messages", len(came))
		for _, id := range strings.Fields(string(reply.Data)) {
			if !came[id] {
				err = errors.Join(err, fmt.Errorf("order %s was paid, and has no message", id))
			}
			delete(came, id)
		}
		for id := range came {
			err = errors.Join(err, fmt.Errorf("message %s is there without an order that was paid", id))
		}
		return err
	})
}
