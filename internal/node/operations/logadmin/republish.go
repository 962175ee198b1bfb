package logadmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

const (
	publishTimeout = 5 * time.Second
	connectionName = "geomq republish"
)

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
	selected, err := pending(ctx, from, op)
	if err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	run := &republisher{svc: svc, from: from, dry: s.Dry}
	if s.Dry {
		err = run.all(ctx, selected)
	}
	if err == nil {
		err = s.Do(ctx, "republish", uint64(len(selected)), "", func(ctx context.Context, done func(uint64)) error {
			run.progress = done
			if err := run.all(ctx, selected); err != nil {
				return err
			}
			return lifecycle.PartialFailure(run.refused, len(selected))
		})
	}
	return run.outcome(), err
}

// ledgerStore is a local or remote ledger.
type ledgerStore interface {
	Show(ctx context.Context, id string) (ledger.Record, error)
	Each(ctx context.Context, f ledger.Filter, each func(ledger.Record) error) error
	MarkAll(ctx context.Context, marks []ledger.Mark) error
}

// orphan is an open record without its contents.
type orphan struct {
	id    string
	key   string
	log   geo.CommitLog
	epoch uint64
}

func orphanOf(r *ledger.Record) orphan {
	return orphan{id: r.ID, key: r.Key(), log: r.Log, epoch: r.Epoch}
}

// pending returns the selected records that are open.
func pending(ctx context.Context, from ledgerStore, op api.RepublishRequest) ([]orphan, error) {
	var open []orphan
	for _, id := range op.IDs {
		record, err := from.Show(ctx, id)
		if errors.Is(err, ledger.ErrUnknown) {
			return nil, fmt.Errorf("%w: %w", api.ErrNotFound, err)
		}
		if err != nil {
			return nil, err
		}
		if !record.Republished() {
			open = append(open, orphanOf(&record))
		}
	}
	if op.Log == "" {
		return open, nil
	}
	id, err := geo.ParseCommitLog(op.Log)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	err = from.Each(ctx, ledger.Filter{Log: id, Pending: true}, func(r ledger.Record) error {
		open = append(open, orphanOf(&r))
		return nil
	})
	return open, err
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

// Ack is a broker's reply to a publish.
type Ack struct {
	Stream    string
	Seq       uint64
	Duplicate bool
	Error     *schedule.Refusal
}

// Publish publishes to an origin log as a client would, and preserves the header block byte for byte.
func (svc *Service) Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) (Ack, error) {
	conn, err := dial(ctx, svc.Broker.Plain(connectionName))
	if err != nil {
		return Ack{}, err
	}
	defer conn.Close()
	return svc.publishOn(ctx, conn, log, subject, header, body)
}

func dial(ctx context.Context, cfg wire.Config) (*wire.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	cfg.AnySubject = true
	return wire.Dial(ctx, cfg)
}

func (svc *Service) publishOn(ctx context.Context, conn *wire.Conn, log *logs.Log, subject string, header, body []byte) (ack Ack, err error) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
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

// markRemote closes records that another node has republished, or that an operator discards.
func (svc *Service) markRemote(ctx context.Context, op api.RepublishRequest, s lifecycle.Steps) (api.Outcome, error) {
	n := uint64(len(op.Elsewhere))
	step := "mark as republished"
	outcome := api.Outcome{Entries: n, Text: fmt.Sprintf("%d entries were republished elsewhere", n)}
	if op.Elsewhere[0].As == api.OrphanDiscarded {
		step = "discard"
		verb := geo.Are(n)
		if s.Dry {
			verb = "would be"
		}
		outcome.Text = fmt.Sprintf("%s in the ledger of %s %s discarded", geo.Entries(n), svc.Config.Region, verb)
	}
	err := s.Do(ctx, step, n, "", func(ctx context.Context, done func(uint64)) error {
		err := svc.Store.Records.Ledger.MarkAll(ctx, marksOf(op.Elsewhere))
		if errors.Is(err, ledger.ErrUnknown) {
			return fmt.Errorf("%w: %w", api.ErrNotFound, err)
		}
		if err == nil {
			done(n)
		}
		return err
	})
	return outcome, err
}

func marksOf(closed []api.Republished) (marks []ledger.Mark) {
	for _, again := range closed {
		marks = append(marks, ledger.Mark{ID: again.ID, As: again.As, At: again.At})
	}
	return marks
}
