package logadmin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

const publishTimeout = 5 * time.Second

// Republish handles an api.RepublishRequest. It publishes ledger entries, with their keys, to this region's own log of the
// same name.
func (svc *Service) Republish(ctx context.Context, op api.RepublishRequest, report api.Report) (api.Outcome, error) {
	owner := svc.Role.LedgerOwner()
	remote := owner != "" && op.Node != "" && op.Node != owner
	switch {
	case len(op.Elsewhere) == 0:
		if err := svc.Role.CheckLeader(); err != nil {
			return api.Outcome{}, err
		}
	case remote:
		return api.Outcome{}, fmt.Errorf("%w: this is %s, but the ledger is on %s", api.ErrElsewhere, svc.Config.Node, op.Node)
	default:
		return svc.markRemote(ctx, op, lifecycle.NewSteps(report, op.DryRun))
	}
	var from ledgerStore = svc.Store.Records.Ledger
	if remote {
		other, err := svc.ledgerOf(op.Node)
		if err != nil {
			return api.Outcome{}, err
		}
		defer other.client.Close()
		from = other
	}
	ids, err := pending(ctx, from, op)
	if err != nil {
		return api.Outcome{}, err
	}
	resent, err := svc.findResent(ctx, from, ids)
	if err != nil {
		return api.Outcome{}, err
	}
	s, n := lifecycle.NewSteps(report, op.DryRun), len(ids)-len(resent)
	outcome := api.Outcome{Entries: uint64(n), Text: fmt.Sprintf("%s %s republished in %s", geo.Entries(n), geo.Are(n), svc.Config.Region)}
	if s.Dry {
		outcome.Text = fmt.Sprintf("%s would be republished in %s", geo.Entries(n), svc.Config.Region)
	}
	if len(resent) > 0 {
		outcome.Text += fmt.Sprintf("; %d are already in the log, because their producers resent them", len(resent))
	}
	err = s.Do(ctx, "republish", uint64(len(ids)), "", func(ctx context.Context, done func(uint64)) error {
		var refused []error
		for i, id := range ids {
			again, known := resent[id]
			if known {
				err = from.MarkRepublished(ctx, id, again.As, again.At)
			} else {
				again, err = svc.republish(ctx, from, id)
			}
			switch {
			case errors.Is(err, api.ErrRefused): // continue with the others
				refused = append(refused, fmt.Errorf("%s: %w", id, err))
				continue
			case err != nil:
				return fmt.Errorf("%s: %w", id, err)
			}
			outcome.Again = append(outcome.Again, again)
			done(uint64(i) + 1)
		}
		return lifecycle.PartialFailure(refused, len(ids))
	})
	return outcome, err
}

// ledgerStore is a local or remote ledger.
type ledgerStore interface {
	Show(ctx context.Context, id string) (ledger.Record, error)
	Each(ctx context.Context, f ledger.Filter, each func(ledger.Record) error) error
	MarkRepublished(ctx context.Context, id, as string, at time.Time) error
}

// pending returns the selected IDs that have not been republished.
func pending(ctx context.Context, from ledgerStore, op api.RepublishRequest) ([]string, error) {
	var ids []string
	for _, id := range op.IDs {
		record, err := from.Show(ctx, id)
		if errors.Is(err, ledger.ErrUnknown) {
			return nil, fmt.Errorf("%w: %w", api.ErrNotFound, err)
		}
		if err != nil {
			return nil, err
		}
		if !record.Republished() {
			ids = append(ids, id)
		}
	}
	if op.Log == "" {
		return ids, nil
	}
	id, err := geo.ParseCommitLog(op.Log)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	err = from.Each(ctx, ledger.Filter{Log: id, Pending: true}, func(r ledger.Record) error {
		ids = append(ids, r.ID)
		return nil
	})
	return ids, err
}

func (svc *Service) republish(ctx context.Context, from ledgerStore, id string) (api.Republished, error) {
	record, err := from.Show(ctx, id)
	if err != nil {
		return api.Republished{}, err
	}
	log, err := svc.writable(svc.Queues.QueueFor(record.Log.Log, string(record.Entry.Subject)).Stream())
	if err != nil {
		return api.Republished{}, err
	}
	again, err := svc.PublishAgain(ctx, log, &record)
	if err != nil {
		return again, err
	}
	return again, from.MarkRepublished(ctx, id, again.As, again.At)
}

// writable returns an origin log that accepts messages. In a cluster, any broker forwards them to the leader.
func (svc *Service) writable(stream string) (*logs.Log, error) {
	log, err := svc.OriginLog(stream)
	if svc.Config.Broker.Brokers <= 1 || !errors.Is(err, api.ErrElsewhere) {
		return log, err
	}
	for _, log := range svc.Workers.Logs() {
		if log.ID.Stream() == stream {
			return log, nil
		}
	}
	return nil, err
}

// PublishAgain publishes a record byte for byte, so that the broker deduplicates it by key.
func (svc *Service) PublishAgain(ctx context.Context, log *logs.Log, record *ledger.Record) (api.Republished, error) {
	again := api.Republished{ID: record.ID, At: time.Now()}
	subject := string(record.Entry.Subject)
	if !slices.ContainsFunc(log.Current().Topics, func(t geo.Topic) bool { return t.Matches(subject) }) {
		return again, fmt.Errorf("%w: %s no longer accepts the subject %s: its topics have changed", api.ErrRefused, log.ID, subject)
	}
	header := republishedHeader(record, true)
	if int64(len(header)+len(record.Entry.Body)) > svc.MaxEntry() {
		header = republishedHeader(record, false)
	}
	ack, err := svc.Publish(ctx, log, subject, header, record.Entry.Body)
	if err == nil {
		log, err = svc.writable(ack.Stream) // a message without a key goes to any queue
	}
	if err != nil {
		return again, err
	}
	held, err := svc.Store.Lookup(ctx, log.ID)
	if err != nil {
		return again, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return again, err
	}
	again.As = fmt.Sprintf("%s/%d/%d", ack.Stream, extent.Epochs.At(geo.Offset(ack.Seq)), ack.Seq)
	again.Duplicate = ack.Duplicate
	return again, nil
}

// Ack is a broker's reply to a publish.
type Ack struct {
	Stream    string
	Seq       uint64
	Duplicate bool
	Error     *struct{ Description string }
}

// Publish publishes to an origin log as a client would, and preserves the header block byte for byte.
func (svc *Service) Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) (ack Ack, err error) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	cfg := svc.Broker.Plain("geomq republish")
	cfg.AnySubject = true
	conn, err := wire.Dial(ctx, cfg)
	if err != nil {
		return ack, err
	}
	defer conn.Close()
	reply, err := conn.Request(ctx, subject, header, body)
	if errors.Is(err, wire.ErrNoResponders) {
		return ack, fmt.Errorf("%w: %s is not accepting messages: %s", api.ErrNotReady, log.ID, svc.Workers.Problem(log.ID))
	}
	if errors.Is(err, wire.ErrSubject) || errors.Is(err, wire.ErrMaxPayload) {
		return ack, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	if err == nil {
		err = json.Unmarshal(reply.Body, &ack)
	}
	if err == nil && ack.Error != nil {
		err = fmt.Errorf("%w: the broker replied: %s", api.ErrRefused, ack.Error.Description)
	}
	return ack, err
}

// republishedHeader returns the entry's header block without Nats-Expected-* headers. If keyed is set, it adds a
// message ID where there is none.
func republishedHeader(record *ledger.Record, keyed bool) []byte {
	block := record.Entry.Header
	if block == nil && keyed {
		block = []byte(entry.HeaderStart + "\r\n")
	}
	var header []byte
	for line := range bytes.SplitAfterSeq(block, []byte("\n")) {
		if !bytes.HasPrefix(line, []byte("Nats-Expected-")) {
			header = append(header, line...)
		}
	}
	if !keyed || len(entry.Value(header, entry.MessageID)) > 0 {
		return header
	}
	first := bytes.IndexByte(header, '\n') + 1
	return slices.Insert(header, first, fmt.Appendf(nil, "%s: %s\r\n", entry.MessageID, record.Key())...)
}

// markRemote marks entries that another region has republished.
func (svc *Service) markRemote(ctx context.Context, op api.RepublishRequest, s lifecycle.Steps) (api.Outcome, error) {
	n := uint64(len(op.Elsewhere))
	outcome := api.Outcome{Entries: n, Text: fmt.Sprintf("%d entries were republished elsewhere", n)}
	err := s.Do(ctx, "mark as republished", n, "", func(ctx context.Context, done func(uint64)) error {
		for i, again := range op.Elsewhere {
			err := svc.Store.Records.Ledger.MarkRepublished(ctx, again.ID, again.As, again.At)
			if errors.Is(err, ledger.ErrUnknown) {
				return fmt.Errorf("%w: %w", api.ErrNotFound, err)
			}
			if err != nil {
				return err
			}
			done(uint64(i) + 1)
		}
		return nil
	})
	return outcome, err
}
