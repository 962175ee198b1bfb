package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/tool/lab"
)

const (
	drainBacklog workload = "Filtered groups on a backlog"
	// startingMembers is the number of members that bind to their groups at a time.
	startingMembers = 16
)

// compareBacklogs gives each group a topic of its own, and measures how their members drain a backlog in which these alternate.
func compareBacklogs(ctx context.Context, s *session) error {
	return inOwnDeployments(ctx, s, s.streamBinaries(), func(ctx context.Context, owner *session, b binary, round int) error {
		ctx, cancel := context.WithTimeout(ctx, turnTimeout)
		defer cancel()
		server, err := startStreamServer(ctx, owner, b, 1, nil)
		if err != nil {
			return err
		}
		var topics []string
		for group := range s.groups {
			topics = append(topics, fmt.Sprint("orders.backlog.", group))
			config := jetstream.ConsumerConfig{Durable: fmt.Sprint("group", group), FilterSubject: topics[group]}
			err := retry(ctx, requestTimeout, func(ctx context.Context) error {
				_, err := server.client.CreateOrUpdateConsumer(ctx, lab.Log, config)
				return err
			})
			if err != nil {
				return err
			}
		}
		bodies := s.bodies[:s.events]
		if err := server.client.publishAll(ctx, bodies, topics...); err != nil {
			return err
		}
		t := turn{session: s, system: server.system, round: round}
		if err := t.settle(ctx); err != nil {
			return err
		}
		server.pause = 0 // consumers leave nothing to seal
		return t.throughput(ctx, len(bodies), func() (float64, error) { return server.drain(ctx, s.groups, bodies) }, drainBacklog)
	})
}

// drain starts a member for each group, and returns the rate once all have received their share of the bodies.
func (server streamServer) drain(ctx context.Context, groups int, bodies [][]byte) (float64, error) {
	shares := make([][][]byte, min(groups, len(bodies)))
	for i, body := range bodies {
		shares[i%groups] = append(shares[i%groups], body)
	}
	began := time.Now()
	starting := make(chan struct{}, startingMembers)
	errs := make([]error, len(shares))
	var members sync.WaitGroup
	for group, share := range shares {
		starting <- struct{}{}
		members.Go(func() {
			consumer, err := server.client.Consumer(ctx, lab.Log, fmt.Sprint("group", group))
			<-starting
			if err == nil {
				err = consumeAll(ctx, consumer, newBacklog(share))
			}
			errs[group] = err
		})
	}
	members.Wait()
	return perSecond(len(bodies), time.Since(began)), errors.Join(errs...)
}
