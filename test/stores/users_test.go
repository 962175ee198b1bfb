//go:build slow && stores

package stores

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"
)

// checkTeam verifies that the team's stream is private, and the team's permissions on logs.
func checkTeam(d *deployment, region string) {
	team := d.client(region, teamUser)
	d.await("look up the team's stream without logging in", func(ctx context.Context) error {
		_, err := d.client(region, "").Stream(ctx, teamStream)
		return expectError(err, jetstream.ErrStreamNotFound.Error())
	})
	d.publish(region, teamUser, newMessage("orders.created.1", "by the team", newBody+"order"))
	d.await("the team publishes without permission", func(ctx context.Context) error {
		_, err := team.Publish(ctx, "events.1", nil, jetstream.WithRetryAttempts(0))
		if err == nil {
			d.t.Fatal("the team has published without permission")
		}
		return expectError(err, jetstream.ErrNoStreamResponse.Error())
	})
	d.await("the team reads ORDERS", func(ctx context.Context) error {
		messages, err := readStream(ctx, team, "ORDERS-0@us-east")
		if err == nil && len(messages) == 0 {
			err = errors.New("got no messages")
		}
		return err
	})
	d.await("the team reads without permission", func(ctx context.Context) error {
		_, err := team.Stream(ctx, "EVENTS@us-east")
		return expectError(err, "may not read")
	})
}

// checkRoles verifies that each role can run a command that requires it, and none that requires the next higher role.
// A fixture has one user named after each role.
func checkRoles(d *deployment) {
	const (
		view    = "group show " + deadLetterGroup
		operate = "group create AUDIT --topic events.> --yes"
		admin   = "log delete EVENTS@us-east 20 --yes"
	)
	for _, c := range []struct {
		user, password, command string
		refusal                 string // part of the output, or empty if the command must succeed
	}{
		{"view", "wrong", view, "with this password"},
		{"view", password, view, ""},
		{"view", password, operate, "role"},
		{"operate", password, operate, ""},
		{"operate", password, admin, "role"},
		{"admin", password, admin, ""},
	} {
		d.await(c.command+" as user "+c.user, func(ctx context.Context) error {
			_, err := d.command(ctx, east, c.command, "GEOMQ_USER="+c.user, "GEOMQ_PASSWORD="+c.password)
			if c.refusal == "" {
				return err
			}
			if err == nil {
				d.t.Fatalf("user %s was allowed to run geomq %s", c.user, c.command)
			}
			return expectError(err, c.refusal)
		})
	}
}
