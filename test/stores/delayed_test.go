//go:build slow && stores

package stores

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
)

func (c *contents) checkDelayed(ctx context.Context, d *deployment) error {
	if c.Delayed == nil {
		return nil
	}
	return c.Delayed.check(ctx, d, false)
}

func (m delayedMessage) isTransaction() bool { return m.Producer != "" }

func (want *delayed) transactions() []delayedMessage {
	return slices.DeleteFunc(slices.Clone(want.Pending), func(m delayedMessage) bool { return !m.isTransaction() })
}

// commitTransactions commits the open transactions, and waits until they are delivered.
func (want *delayed) commitTransactions(d *deployment) {
	for _, m := range want.transactions() {
		d.decide(m, "Commit", "sent")
	}
	d.await("committed transactions", func(ctx context.Context) error { return want.check(ctx, d, true) })
}

// check verifies the state of every message in both regions.
func (want *delayed) check(ctx context.Context, d *deployment, committed bool) error {
	for _, region := range regions {
		var list struct{ Messages []delayedMessage }
		if err := d.query(ctx, region, "delayed ls", &list); err != nil {
			return err
		}
		deliveries := map[string]int{}
		for _, origin := range regions {
			messages, err := readEntries(ctx, d.client(region, ""), delayedLog+"@"+origin)
			if err != nil {
				return err
			}
			for _, m := range messages {
				deliveries[string(m.body)]++
			}
		}
		if err := want.compare(list.Messages, deliveries, committed); err != nil {
			return fmt.Errorf("%s: %w", region, err)
		}
	}
	return nil
}

// compare returns an error unless every message is either pending and unchanged, or was delivered exactly once. The clock
// decides which of the two is correct.
func (want *delayed) compare(pending []delayedMessage, deliveries map[string]int, committed bool) error {
	var errs []error
	wantPending := 0
	wantDelivered := slices.Clone(want.Delivered)
	for _, m := range want.Pending {
		due := time.Now().After(m.Due)
		if m.isTransaction() {
			due = committed
		}
		if due {
			wantDelivered = append(wantDelivered, m.ID)
			continue
		}
		wantPending++
		if !slices.ContainsFunc(pending, m.equal) {
			errs = append(errs, fmt.Errorf("message %s is no longer pending, or has changed: was %+v", m.ID, m))
		}
	}
	if len(pending) != wantPending {
		errs = append(errs, fmt.Errorf("%d messages are pending, want %d: %+v", len(pending), wantPending, pending))
	}
	for _, id := range wantDelivered {
		if deliveries[id] != 1 {
			errs = append(errs, fmt.Errorf("message %s was delivered %d times, want once", id, deliveries[id]))
		}
	}
	for id := range deliveries {
		if !slices.Contains(wantDelivered, id) {
			errs = append(errs, fmt.Errorf("message %s was delivered, but is dropped, uncommitted or not due", id))
		}
	}
	return errors.Join(errs...)
}

func (m delayedMessage) equal(other delayedMessage) bool {
	// The due time of a transaction is that of its next status check, which changes.
	sameTime := m.isTransaction() || m.Due.Equal(other.Due)
	other.Due = m.Due
	return sameTime && m == other
}

// decide sends a Commit or Drop request for a message, and waits for the given outcome.
func (d *deployment) decide(m delayedMessage, header, outcome string) {
	d.t.Helper()
	request := &nats.Msg{Subject: delayedSubject, Header: nats.Header{header: {fmt.Sprintf("%s/%d", m.Log, m.Offset)}}}
	d.await(header+" "+m.ID, func(ctx context.Context) error {
		reply, err := d.client(east, "").Conn().RequestMsgWithContext(ctx, request)
		if err != nil {
			return err
		}
		var answer struct{ Outcome string }
		if err := json.Unmarshal(reply.Data, &answer); err != nil || answer.Outcome != outcome {
			return fmt.Errorf("got %s, want the outcome %s", reply.Data, outcome)
		}
		return nil
	})
}
