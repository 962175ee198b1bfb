// Shop demonstrates transactional messages. Each order is a row in SQLite and a message to orders.paid. Either both
// exist or neither does, even if the program or its region is killed:
//
//	shop nats://127.0.0.1:4222,nats://127.0.0.1:4223 shop.db 100
//
// This takes 100 orders, and then answers transaction checks until it is stopped.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nuid"
	_ "modernc.org/sqlite"
)

// The outcomes of an order, which are also the replies to a transaction check.
const (
	paid    = "commit"
	dropped = "drop"
)

type shop struct {
	db *sql.DB
	js jetstream.JetStream
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: shop URLS DATABASE ORDERS")
	}
	orders, err := strconv.Atoi(os.Args[3])
	if err == nil {
		err = run(os.Args[1], os.Args[2], orders)
	}
	log.Fatal(err)
}

func run(urls, file string, orders int) error {
	db, err := sql.Open("sqlite", file)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(1)
	if _, err := db.Exec("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, decided TEXT NOT NULL)"); err != nil {
		return err
	}
	nc, err := nats.Connect(urls, nats.DontRandomize(), nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1))
	if err != nil {
		return err
	}
	s := &shop{db: db}
	if s.js, err = jetstream.New(nc); err != nil {
		return err
	}
	for subject, answer := range map[string]nats.MsgHandler{"later-ask.SHOP": s.answer, "shop.orders": s.list} {
		if _, err := nc.Subscribe(subject, answer); err != nil {
			return err
		}
	}
	for n := range orders {
		decision := paid
		if n%5 == 4 {
			decision = dropped // the card was declined
		}
		if err := s.order(nuid.Next(), decision); err != nil {
			log.Print(err) // if the message was stored, geomq will send a transaction check
			time.Sleep(100 * time.Millisecond)
		}
	}
	select {}
}

// order publishes a pending message, writes the row, and then commits or drops the message.
func (s *shop) order(id, decision string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	m := nats.NewMsg("later.orders.paid")
	m.Header = nats.Header{"Nats-Msg-Id": {id}, "Deliver-On": {"commit"}, "Producer": {"SHOP"}}
	ack, err := s.js.PublishMsg(ctx, m)
	if err != nil {
		return err
	}
	if decision, err = s.decide(ctx, id, decision); err != nil {
		return err
	}
	outcome := nats.NewMsg("later.orders.paid")
	outcome.Header.Set(map[string]string{paid: "Commit", dropped: "Drop"}[decision], fmt.Sprintf("%s/%d", ack.Stream, ack.Sequence))
	_, err = s.js.Conn().RequestMsgWithContext(ctx, outcome)
	return err
}

// decide records the outcome of an order and returns the effective one: the first write wins. A real shop would write
// the rest of the order in the same transaction.
func (s *shop) decide(ctx context.Context, id, decision string) (counts string, err error) {
	if _, err = s.db.ExecContext(ctx, "INSERT INTO orders VALUES (?, ?) ON CONFLICT DO NOTHING", id, decision); err == nil {
		err = s.db.QueryRowContext(ctx, "SELECT decided FROM orders WHERE id = ?", id).Scan(&counts)
	}
	return counts, err
}

// answer replies to a transaction check. If the order has no row yet, it records a drop, so that a concurrent write of
// the order sees that it was dropped.
func (s *shop) answer(m *nats.Msg) {
	var check struct{ ID string }
	if json.Unmarshal(m.Data, &check) != nil {
		return
	}
	if decision, err := s.decide(context.Background(), check.ID, dropped); err == nil { // on error, geomq repeats the check
		_ = m.Respond([]byte(decision))
	}
}

// list replies with the IDs of all paid orders.
func (s *shop) list(m *nats.Msg) {
	var ids sql.NullString
	if s.db.QueryRow("SELECT group_concat(id, ' ') FROM orders WHERE decided = ?", paid).Scan(&ids) == nil {
		_ = m.Respond([]byte(strings.TrimSpace(ids.String)))
	}
}
