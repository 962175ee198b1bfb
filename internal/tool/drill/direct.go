package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	probeBody = `{"drill":true}`
	// wrongStream is the expected stream of the probes that must not be stored. No stream of a log has such a name.
	wrongStream = "geomq-drill"
	// errCodeWrongStream is JetStream's error code for a message that expects another stream.
	errCodeWrongStream jetstream.ErrorCode = 10060
)

// header returns the header of a probe for l.
func (l log) header(id string) map[string][]string {
	if l.stored {
		return map[string][]string{entry.MessageID: {id}}
	}
	return map[string][]string{jetstream.ExpectedStreamHeader: {wrongStream}}
}

// rejectedByLog reports whether err is the reply of an open log to a probe that must not be stored.
func rejectedByLog(err error) bool {
	reply, ok := errors.AsType[*jetstream.APIError](err)
	return ok && reply.ErrorCode == errCodeWrongStream
}

// addDirect adds a path with the Go client to each log of the drained region, and reads the stored probes in each region.
func (p *Probes) addDirect(ctx context.Context) error {
	producers := map[string]*client.Producer{} // by URL
	for _, l := range p.plan.logsOf(p.plan.region) {
		cfg, err := p.producerConfig(l.regions)
		if err != nil {
			return err
		}
		producer := producers[cfg.URL]
		if producer == nil {
			producer, err = client.NewProducer(ctx, cfg)
			if err != nil {
				return fmt.Errorf("connect to the regions of %s: %w", l.name, err)
			}
			producers[cfg.URL] = producer
			p.closers = append(p.closers, func() { producer.Close() })
		}
		p.probers = append(p.probers, &prober{
			path:    Path{Client: ClientGo, Target: string(l.name)},
			skip:    string(l.name),
			attempt: func(ctx context.Context, id string) error { return p.produce(ctx, producer, l, id) },
		})
		if l.stored {
			if err := p.startReaders(ctx, l); err != nil {
				return err
			}
		}
	}
	return nil
}

// producerConfig configures a producer that prefers the drained region, and fails over to the other regions.
func (p *Probes) producerConfig(regions []geo.Region) (client.ProducerConfig, error) {
	home, options, err := p.access.Brokers(p.plan.region)
	if err != nil {
		return client.ProducerConfig{}, err
	}
	urls := []string{home}
	for _, region := range regions {
		if region == p.plan.region {
			continue
		}
		url, _, err := p.access.Brokers(region)
		if err != nil {
			return client.ProducerConfig{}, err
		}
		urls = append(urls, url)
	}
	return client.ProducerConfig{URL: strings.Join(urls, ","), Options: options}, nil
}

func (p *Probes) produce(ctx context.Context, producer *client.Producer, l log, id string) error {
	ctx, cancel := context.WithTimeout(ctx, RecoveryTimeout/3)
	defer cancel()
	ack, err := producer.Produce(ctx, client.Message{Subject: l.subject, Header: l.header(id), Body: []byte(probeBody)})
	switch {
	case rejectedByLog(err):
		return nil
	case err != nil:
		return err
	}
	p.replicas.acknowledged(id, l, ack.Stream, p.plan.region)
	return nil
}

func (p *Probes) startReaders(ctx context.Context, l log) error {
	for _, region := range l.regions {
		url, options, err := p.access.Brokers(region)
		if err != nil {
			return err
		}
		cfg := client.FollowConfig{URL: url, Log: l.name, From: client.FromTime(p.access.Since), Options: options}
		p.replicas.readers.Go(func() { p.replicas.read(ctx, region, cfg) })
	}
	return nil
}
