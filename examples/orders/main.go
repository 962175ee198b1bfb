// Orders is an order-processing example that survives the loss of a region. To run it against geomq dev, enter this in
// the repository's root:
//
//	go run -C examples ./orders nats://127.0.0.1:4222,nats://127.0.0.1:4223 /tmp/orders.db 30000
//
// It places 30,000 orders (place.go), stores the orders of all regions in SQLite exactly once (store.go), and bills
// them at an unreliable bank (bill.go). It prints its progress every second until it is stopped.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	_ "modernc.org/sqlite"

	"geomq/client"
)

// The orders table has no unique constraint, to show that geomq delivers no duplicates.
const tables = `
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS orders (id TEXT NOT NULL, cents INTEGER NOT NULL, region TEXT NOT NULL);
CREATE TABLE IF NOT EXISTS cursors (log TEXT PRIMARY KEY, cursor BLOB NOT NULL);
CREATE TABLE IF NOT EXISTS bills (id TEXT PRIMARY KEY, cents INTEGER NOT NULL, deliveries INTEGER NOT NULL);`

type order struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

type shop struct {
	url   string
	db    *sql.DB
	hooks client.Hooks
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: orders URLS DATABASE ORDERS")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	count, err := strconv.Atoi(os.Args[3])
	if err == nil {
		err = run(ctx, os.Args[1], os.Args[2], count)
	}
	if ctx.Err() == nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, url, file string, count int) error {
	db, err := sql.Open("sqlite", file)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	if _, err := db.Exec(tables); err != nil {
		return err
	}
	s := &shop{url: url, db: db}
	s.hooks.Move = func(from, to client.Broker) { slog.Info("moved", "from", from.Region, "to", to.Region) }
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error { return s.place(ctx, count) })
	all.Go(func() error { return s.store(ctx) })
	all.Go(func() error { return s.bill(ctx) })
	all.Go(func() error { return s.report(ctx) })
	return all.Wait()
}

// transaction runs change in a database transaction.
func (s *shop) transaction(ctx context.Context, change func(*sql.Tx) error) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := change(tx); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func (s *shop) report(ctx context.Context) error {
	for range time.Tick(time.Second) {
		var orders, twice, bills, retried int
		err := s.db.QueryRowContext(ctx, `SELECT count(DISTINCT id), count(*) - count(DISTINCT id),
			(SELECT count(*) FROM bills), (SELECT count(*) FROM bills WHERE deliveries > 1) FROM orders`).Scan(&orders, &twice, &bills, &retried)
		if err != nil {
			return err
		}
		fmt.Printf("%d orders, %d duplicates, %d billed, %d after a retry\n", orders, twice, bills, retried)
	}
	return nil
}
