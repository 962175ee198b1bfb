package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"geomq/client"
)

// bill creates and joins the group BILLING. Any number of instances may do so, in any region. A message can be
// delivered twice during a failover, so bills are keyed by order ID.
func (s *shop) bill(ctx context.Context) error {
	cfg := client.WorkConfig{URL: s.url, Group: "BILLING", Logger: slog.Default(), Hooks: s.hooks}
	cfg.Create = &client.GroupConfig{Topics: []string{"orders.created.*"}, MaxDeliver: 10}
	return client.WorkBatches(ctx, cfg, 100, func(ctx context.Context, batch []client.Received) error {
		if err := callBank(); err != nil {
			return client.RetryAfter(100*time.Millisecond<<min(batch[0].Deliveries, 6), err)
		}
		return s.transaction(ctx, func(tx *sql.Tx) error {
			for _, r := range batch {
				var o order
				if err := json.Unmarshal(r.Body, &o); err != nil || o.Cents <= 0 {
					return client.DeadLetter(fmt.Errorf("invalid order %q", r.Body)) // the rest of the batch is retried one by one
				}
				if _, err := tx.Exec("INSERT OR IGNORE INTO bills VALUES (?, ?, ?)", o.ID, o.Cents, r.Deliveries); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// callBank simulates a bank that rejects one call in ten.
func callBank() error {
	if rand.IntN(10) == 0 {
		return errors.New("the bank is busy")
	}
	return nil
}
