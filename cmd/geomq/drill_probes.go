package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"geomq/admin"
	"geomq/client"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	probeInterval = 50 * time.Millisecond
	// probeWait is how long a probe may take to be acknowledged, and then to reach every region.
	probeWait = 30 * time.Second
)

// probeResult is what the probes of a drill have measured.
type probeResult struct {
	Acknowledged int `json:"probes_acknowledged"`
	// FailedOver counts the probes that other regions acknowledged, and Failed those that none did.
	FailedOver int     `json:"probes_failed_over"`
	Failed     int     `json:"probes_failed"`
	RTOSeconds float64 `json:"rto_seconds"`
	// Lost counts the acknowledged probes that are missing in any region.
	Lost int `json:"rpo_messages"`
	// LagSeconds is the longest time from a probe's acknowledgement until all regions had it.
	LagSeconds float64 `json:"replication_lag_seconds"`
}

// probes publishes messages as an application would, and reads them in every region. All times are from one clock.
type probes struct {
	producer    *client.Producer
	log         admin.Log
	subject, id string
	stopSending func()
	stop        context.CancelFunc
	readers     sync.WaitGroup

	mu       sync.Mutex
	result   probeResult
	acked    map[string]time.Time                // by message ID
	received map[geo.Region]map[string]time.Time // by region and message ID
	failure  error                               // of a reader
}

// startProbes returns once a probe has reached every region of the log. Probes go to the log's origin while it accepts them.
func startProbes(ctx context.Context, d *deployment, st *admin.Status, log admin.Log, subject string) (_ *probes, err error) {
	p := &probes{log: log, subject: subject, id: "drill-" + uuid.NewString(), stopSending: func() {}, acked: map[string]time.Time{}, received: map[geo.Region]map[string]time.Time{}}
	ctx, p.stop = context.WithCancel(ctx)
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	var producer client.ProducerConfig
	for _, region := range log.Regions {
		p.received[region] = map[string]time.Time{}
	}
	for _, region := range log.Regions {
		found, err := d.brokers(st, region)
		if err != nil {
			return nil, err
		}
		if region == log.Origin {
			producer.URL, producer.Options = found.url+","+producer.URL, found.options()
		} else {
			producer.URL += found.url + ","
		}
		from := client.FromTime(st.At.Add(-time.Minute)) // before the first probe, despite clock skew
		p.readers.Go(func() {
			p.read(ctx, region, client.FollowConfig{URL: found.url, Log: log.Log, From: from, Options: found.options()})
		})
	}
	producer.URL = strings.TrimSuffix(producer.URL, ",")
	if p.producer, err = client.NewProducer(ctx, producer); err != nil {
		return nil, err
	}
	if err := p.send(ctx, 0); err != nil {
		return nil, fmt.Errorf("publish a probe to %s: %w", subject, err)
	}
	if result, failure := p.await(ctx); result.Lost > 0 {
		return nil, errors.Join(fmt.Errorf("a probe has not reached all regions of %s within %s; see geomq link ls", log.Log, probeWait), failure)
	}
	clear(p.acked) // the readers had to catch up first
	p.result = probeResult{}
	sending, cancel := context.WithCancel(ctx)
	var sender sync.WaitGroup
	p.stopSending = func() { cancel(); sender.Wait() }
	sender.Go(func() {
		for n := 1; sys.Sleep(sending, probeInterval); n++ {
			_ = p.send(ctx, n) // the result counts failures
		}
	})
	return p, nil
}

func (p *probes) send(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	id, began := fmt.Sprintf("%s-%d", p.id, n), time.Now()
	ack, err := p.producer.Produce(ctx, client.Message{Subject: p.subject, Header: map[string][]string{entry.MessageID: {id}}, Body: []byte(`{"drill":true}`)})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.result.RTOSeconds = max(p.result.RTOSeconds, time.Since(began).Seconds()); err != nil {
		p.result.Failed++
		return err
	}
	p.acked[id] = time.Now()
	if !strings.HasSuffix(ack.Stream, "@"+string(p.log.Origin)) {
		p.result.FailedOver++
	}
	return nil
}

func (p *probes) read(ctx context.Context, region geo.Region, cfg client.FollowConfig) {
	err := client.Follow(ctx, cfg, func(m client.Received) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if _, known := p.received[region][m.MsgID]; !known && strings.HasPrefix(m.MsgID, p.id) {
			p.received[region][m.MsgID] = m.Arrived
		}
		return nil
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		p.failure = fmt.Errorf("read %s in %s: %w", p.log.Log, region, err)
	}
}

// await waits until every acknowledged probe has reached every region, or that has become unlikely.
func (p *probes) await(ctx context.Context) (probeResult, error) {
	for deadline := time.Now().Add(probeWait); ; {
		result, failure := p.measure()
		if result.Lost == 0 || failure != nil || time.Now().After(deadline) || !sys.Sleep(ctx, probeInterval) {
			return result, failure
		}
	}
}

func (p *probes) measure() (probeResult, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	result := p.result
	result.Acknowledged = len(p.acked)
	for id, acked := range p.acked {
		for _, received := range p.received {
			at, ok := received[id]
			if !ok {
				result.Lost++
				break
			}
			result.LagSeconds = max(result.LagSeconds, at.Sub(acked).Seconds())
		}
	}
	return result, p.failure
}

// finish sends probes for another second, and returns the result.
func (p *probes) finish(ctx context.Context) (probeResult, error) {
	sys.Sleep(ctx, time.Second)
	p.stopSending()
	return p.await(ctx)
}

func (p *probes) close() {
	p.stop()
	p.stopSending()
	if p.readers.Wait(); p.producer != nil {
		p.producer.Close()
	}
}
