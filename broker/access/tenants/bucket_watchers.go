package tenants

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// admitConsumer checks a request for a new consumer on a stream. It returns the request for JetStream, or a refusal.
func (b *Buckets) admitConsumer(stream string, request []byte) ([]byte, *server.ApiError) {
	s := b.servedAs(stream)
	if s == nil {
		return request, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	err := s.checkCopies(ctx)
	if err == nil {
		request, err = s.checkResumption(ctx, request)
	}
	if err == nil {
		return request, nil
	}
	refusal := *partapi.APIError(stream, err)
	refusal.ErrCode = Unavailable.ErrCode // after any other code, nats.go ends a running watcher instead of trying again
	return nil, &refusal
}

// checkResumption returns the request of a watcher that resumes after a revision. If the home has lost that revision, any key that
// the watcher knows may have reverted, so the request then asks for the current value of each.
func (s *servedBucket) checkResumption(ctx context.Context, body []byte) ([]byte, error) {
	var request server.CreateConsumerRequest
	if jsapi.Decode(body, &request) != nil || !resumesWatcher(&request.Config) {
		return body, nil
	}
	log, current, err := s.source(ctx)
	if err != nil || !current {
		return body, err
	}
	info, err := s.Logs.Info(ctx, log)
	if err != nil {
		return nil, err
	}
	extent := logdef.Extent(info)
	lost := extent.Epochs.Skipped()
	cfg := &request.Config
	start := geo.Offset(cfg.OptStartSeq)
	switch {
	case lost.Contains(start-1) && lost.Contains(start):
		cfg.OptStartSeq = 0
		cfg.DeliverPolicy = server.DeliverLastPerSubject
		if len(jsapi.Filters(cfg)) == 0 { // that policy needs a filter
			cfg.DeliverPolicy = server.DeliverAll
		}
		return json.Marshal(request)
	case start-1 > extent.Last:
		// The watcher comes from a region that is further ahead. It is not known yet whether that revision will arrive.
		return nil, s.unavailable(fmt.Sprintf("has not reached revision %d in this region", start-1))
	}
	return body, nil
}

func resumesWatcher(cfg *server.ConsumerConfig) bool {
	isWatcher := cfg.AckPolicy == server.AckNone && cfg.Durable == "" && !cfg.Direct
	return isWatcher && cfg.DeliverPolicy == server.DeliverByStartSequence && cfg.OptStartSeq > 1
}
