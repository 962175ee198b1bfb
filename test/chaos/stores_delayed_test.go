package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

const (
	delayedLog     = "REMINDERS"
	delayedSubject = "reminders.unpaid"
)

// delayedLogConfig returns a fixture's log for delayed messages. They are retained for the maximum
// delay plus the log's max_age, or plus one week if it has none. The explicit max_age keeps them
// from expiring in the fixture.
func delayedLogConfig() configs.Log {
	const year = 366 * 24 * time.Hour
	return configs.Log{Name: delayedLog, Topics: []geo.Topic{"reminders.>"}, Later: year, Retention: configs.Retention{MaxAge: 200 * year}}
}

// delayedContents describes the delayed messages of a fixture. The body of each message is its ID.
type delayedContents struct {
	// Pending has the delayed messages and open transactions at the time of the shutdown.
	Pending []api.DelayedMessage
	// Delivered has the IDs of the messages that were delivered before the shutdown.
	Delivered []string
}

// check verifies the delayed messages, commits the open transactions, and verifies them again.
//
// Transactions are still open on any date: they time out after a number of queries to the producer,
// and no queries are sent while the nodes are down.
func (d *delayedContents) check(t *testing.T, r *Regions) {
	t.Helper()
	d.await(t, r, false)
	js := connect(t, r.All()[0])
	for _, m := range d.Pending {
		if m.Producer != "" {
			decideDelayed(t, js, "Commit", fmt.Sprintf("%s/%d", m.Log, m.Offset), "sent")
		}
	}
	d.await(t, r, true)
}

// await waits until both regions show the expected state of every message.
func (d *delayedContents) await(t *testing.T, r *Regions, committed bool) {
	t.Helper()
	for _, region := range r.All() {
		js := connect(t, region)
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			var list api.DelayedList
			if err := r.view(t, region.Name, &list, "delayed", "ls"); err != nil {
				return err
			}
			deliveries, err := delayedDeliveries(ctx, js)
			if err == nil {
				err = d.compare(list.Messages, deliveries, committed)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", region.Name, err)
			}
			return nil
		})
	}
}

// compare returns an error unless every message is either pending and unchanged, or was delivered
// exactly once. No delay can exceed 366 days, so the clock decides which of the two is correct.
func (d *delayedContents) compare(pending []api.DelayedMessage, deliveries map[string][]time.Time, committed bool) error {
	var errs []error
	wantPending, wantDelivered := 0, slices.Clone(d.Delivered)
	for _, m := range d.Pending {
		transaction := m.Producer != ""
		if transaction && committed || !transaction && time.Now().After(m.Due) {
			wantDelivered = append(wantDelivered, m.ID)
			continue
		}
		wantPending++
		if !slices.ContainsFunc(pending, func(p api.DelayedMessage) bool {
			// The Due of a transaction is the time of the next query, which changes.
			return p.Log == m.Log && p.Offset == m.Offset && p.ID == m.ID && p.Subject == m.Subject &&
				p.Producer == m.Producer && (transaction || p.Due.Equal(m.Due))
		}) {
			errs = append(errs, fmt.Errorf("message %s is no longer pending, or has changed: was %+v", m.ID, m))
		}
	}
	if len(pending) != wantPending {
		errs = append(errs, fmt.Errorf("%d messages are pending, want %d: %+v", len(pending), wantPending, pending))
	}
	for _, id := range wantDelivered {
		if n := len(deliveries[id]); n != 1 {
			errs = append(errs, fmt.Errorf("message %s was delivered %d times, want once", id, n))
		}
	}
	for id, times := range deliveries {
		if !slices.Contains(wantDelivered, id) {
			errs = append(errs, fmt.Errorf("message %s was delivered at %v, but is dropped, uncommitted or not due", id, times))
		}
	}
	return errors.Join(errs...)
}

// delayedDeliveries returns the times at which messages entered delayedLog in any region, by their body.
func delayedDeliveries(ctx context.Context, js jetstream.JetStream) (map[string][]time.Time, error) {
	deliveries := map[string][]time.Time{}
	for _, origin := range storedRegions {
		err := forEachMessage(ctx, js, delayedLog+"@"+origin, func(m jetstream.Msg, meta *jetstream.MsgMetadata) {
			deliveries[string(m.Data())] = append(deliveries[string(m.Data())], meta.Timestamp)
		})
		if err != nil {
			return nil, err
		}
	}
	return deliveries, nil
}

// decideDelayed sends a Commit or Drop request for a message, and waits for the given outcome.
func decideDelayed(t *testing.T, js jetstream.JetStream, header, message, outcome string) {
	t.Helper()
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		reply, err := js.Conn().RequestMsgWithContext(ctx, &nats.Msg{Subject: "later." + delayedSubject, Header: nats.Header{header: {message}}})
		if err != nil {
			return err
		}
		var answer struct{ Outcome string }
		if err := json.Unmarshal(reply.Data, &answer); err != nil || answer.Outcome != outcome {
			return fmt.Errorf("%s %s: got %s, want outcome %s", header, message, reply.Data, outcome)
		}
		return nil
	})
}
