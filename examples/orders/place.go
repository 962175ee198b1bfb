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

// place has customers order, 50 each tenth of a second. Each thousandth order comes to nothing, which no bank takes.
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
		if err := keepSafe(ctx, producer, batch); err != nil {
			return err
		}
	}
	fmt.Println(count, "orders are placed")
	return nil
}

// keepSafe returns when two regions have the messages: then a customer may be told. What a region has acknowledged, and taken
// with it when it was lost, is produced again under the same ids.
func keepSafe(ctx context.Context, producer *client.Producer, batch []client.Message) error {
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
		slog.Warn("orders are in one region only, producing them again", "error", err)
	}
}
