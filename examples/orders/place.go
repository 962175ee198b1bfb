package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"geomq/client"
)

// place produces 50 orders every 100 ms. Every thousandth order has a total of zero and cannot be billed.
func (s *shop) place(ctx context.Context, count int) error {
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: s.url, Logger: slog.Default(), Hooks: s.hooks})
	if err != nil {
		return err
	}
	defer producer.Close()
	customers := time.Tick(100 * time.Millisecond)
	for placed := 0; placed < count; <-customers {
		var batch []client.Message
		for ; placed < count && len(batch) < 50; placed++ {
			o := order{ID: rand.Text(), Cents: (placed + 1) % 1000}
			body, err := json.Marshal(o)
			if err != nil {
				return err
			}
			batch = append(batch, client.Message{Subject: "orders.created", Key: &o.ID, Body: body, Header: map[string][]string{"Nats-Msg-Id": {o.ID}}})
		}
		if err := produceReplicated(ctx, producer, batch); err != nil {
			return err
		}
	}
	fmt.Println(count, "orders placed")
	return nil
}

// produceReplicated returns when two regions have the messages, at which point an order can be confirmed to the
// customer. If a region fails after acknowledging messages but before replicating them, they are produced again with
// the same IDs.
func produceReplicated(ctx context.Context, producer *client.Producer, batch []client.Message) error {
	for {
		acks, err := producer.ProduceAll(ctx, batch)
		if err != nil {
			return err
		}
		confirming, cancel := context.WithTimeout(ctx, 5*time.Second)
		err = producer.ConfirmAll(confirming, acks, 1)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		slog.Warn("replication not confirmed, resending orders", "error", err)
	}
}
