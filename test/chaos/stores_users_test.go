package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// A fixture has one user in a team, and one user named after each role. All have the same password.
const (
	storedTeamUser   = "anna"
	storedPassword   = "fixture password"
	storedTeamStream = "CARTS" // the team's own stream, in us-east
)

func connectAsTeam(t *testing.T, r *Regions) jetstream.JetStream {
	t.Helper()
	nc, err := nats.Connect(r.All()[0].NATS, nats.UserInfo(storedTeamUser, storedPassword), nats.Timeout(30*time.Second))
	if err != nil {
		t.Fatalf("log in as %s: %v", storedTeamUser, err)
	}
	t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// checkStoredTeam verifies the team's own stream and its permissions on logs.
func checkStoredTeam(t *testing.T, r *Regions, want map[uint64]string) {
	t.Helper()
	js := connectAsTeam(t, r)
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		got, err := readAll(ctx, js, storedTeamStream)
		if err == nil && !maps.Equal(got, want) {
			err = fmt.Errorf("the team's stream has %v, want %v", got, want)
		}
		return err
	})
	if _, err := connect(t, r.All()[0]).Stream(t.Context(), storedTeamStream); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("looking up the team's stream without logging in: got %v, want not found", err)
	}
	for _, subject := range []string{"carts.new", "orders.created.1"} {
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			if _, err := js.Publish(ctx, subject, nil); err != nil {
				return fmt.Errorf("the team publishes to %s: %w", subject, err)
			}
			return nil
		})
	}
	if _, err := js.Publish(t.Context(), "events.1", nil, jetstream.WithRetryAttempts(0)); !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("the team publishes without permission: got %v, want no responders", err)
	}
	if messages, err := readAll(t.Context(), js, Log+"-0@us-east"); err != nil || len(messages) == 0 {
		t.Errorf("the team reads %d messages of %s: %v", len(messages), Log, err)
	}
	if _, err := js.Stream(t.Context(), "EVENTS@us-east"); err == nil || !strings.Contains(err.Error(), "may not read") {
		t.Errorf("the team reads without permission: got %v, want a refusal", err)
	}
}

// checkStoredRoles verifies that each role can run a command that requires it, and none that
// requires the next higher role.
func checkStoredRoles(t *testing.T, r *Regions) {
	t.Helper()
	const (
		view    = "group show " + storedGroup
		operate = "group create AUDIT --topic events.> --yes"
		admin   = "log delete EVENTS@us-east 20 --yes"
	)
	for _, c := range []struct {
		user, password, command string
		refusal                 string // part of the output, or empty if the command must succeed
	}{
		{"view", "wrong", view, "with this password"},
		{"view", storedPassword, view, ""},
		{"view", storedPassword, operate, "role"},
		{"operate", storedPassword, operate, ""},
		{"operate", storedPassword, admin, "role"},
		{"admin", storedPassword, admin, ""},
	} {
		cmd := exec.CommandContext(t.Context(), testkit.Binary(t), append(strings.Fields(c.command), "--admin", r.All()[0].Admin)...)
		cmd.Env = append(os.Environ(), "GEOMQ_USER="+c.user, "GEOMQ_PASSWORD="+c.password)
		out, err := cmd.CombinedOutput()
		if (err == nil) != (c.refusal == "") || !strings.Contains(string(out), c.refusal) {
			t.Errorf("geomq %s as user %s: got %v, want refusal %q:\n%s", c.command, c.user, err, c.refusal, out)
		}
	}
}
