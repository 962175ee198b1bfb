package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"

	"geomq/client"
)

// store inserts each order into the database exactly once. The cursor is written in the same transaction as the orders,
// so this holds even if the program or a region crashes.
func (s *shop) store(ctx context.Context) error {
	cfg := client.FollowConfig{URL: s.url, Log: "ORDERS", Filter: "orders.created.*", Logger: slog.Default(), Hooks: s.hooks}
	var saved []byte
	err := s.db.QueryRowContext(ctx, "SELECT cursor FROM cursors WHERE log = 'ORDERS'").Scan(&saved)
	if err == nil {
		err = json.Unmarshal(saved, &cfg.Cursor)
	}
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	for batch, err := range client.Batches(ctx, cfg, 500) {
		if err == nil {
			err = s.transaction(ctx, func(tx *sql.Tx) error { return insert(tx, batch) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func insert(tx *sql.Tx, batch []client.Received) error {
	for _, r := range batch {
		var o order
		if json.Unmarshal(r.Body, &o) != nil {
			continue // bill dead-letters it
		}
		if _, err := tx.Exec("INSERT INTO orders VALUES (?, ?, ?)", o.ID, o.Cents, r.Origin); err != nil {
			return err
		}
	}
	cursor, err := json.Marshal(batch[0].Cursor())
	if err == nil {
		_, err = tx.Exec("REPLACE INTO cursors VALUES ('ORDERS', ?)", cursor)
	}
	return err
}
