// Shop takes orders. Each is a row in SQLite and a message to orders.paid, and neither is there without the other, whenever
// the program or its region is killed:
//
//	shop nats://127.0.0.1:4222,nats://127.0.0.1:4223 shop.db 100
//
// takes 100 orders, and answers questions about earlier ones until it is ended.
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

// What is decided about an order, and what geomq is told of its message.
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
			decision = dropped // the card was refused
		}
		if err := s.order(nuid.Next(), decision); err != nil {
			log.Print(err) // geomq asks what is to become of the message, if it has one
			time.Sleep(100 * time.Millisecond)
		}
	}
	select {}
}

// order has the message wait, writes the row, and then says what is to become of the message.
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
	word := nats.NewMsg("later.orders.paid")
	word.Header.Set(map[string]string{paid: "Commit", dropped: "Drop"}[decision], fmt.Sprintf("%s/%d", ack.Stream, ack.Sequence))
	_, err = s.js.Conn().RequestMsgWithContext(ctx, word)
	return err
}

// decide writes down what becomes of an order, and returns what counts: that is what was written first. A real shop writes
// all that belongs to an order in the same transaction.
func (s *shop) decide(ctx context.Context, id, decision string) (counts string, err error) {
	if _, err = s.db.ExecContext(ctx, "INSERT INTO orders VALUES (?, ?) ON CONFLICT DO NOTHING", id, decision); err == nil {
		err = s.db.QueryRowContext(ctx, "SELECT decided FROM orders WHERE id = ?", id).Scan(&counts)
	}
	return counts, err
}

// answer says what is to become of a message of which geomq has heard nothing. If there is no row, there never will be: an
// order that is still being written finds that it was dropped.
func (s *shop) answer(m *nats.Msg) {
	var question struct{ ID string }
	if json.Unmarshal(m.Data, &question) != nil {
		return
	}
	if decision, err := s.decide(context.Background(), question.ID, dropped); err == nil { // else it is asked again
		_ = m.Respond([]byte(decision))
	}
}

// list answers with the ids of all orders that were paid.
func (s *shop) list(m *nats.Msg) {
	var ids sql.NullString
	if s.db.QueryRow("SELECT group_concat(id, ' ') FROM orders WHERE decided = ?", paid).Scan(&ids) == nil {
		_ = m.Respond([]byte(strings.TrimSpace(ids.String)))
	}
}
