package replication

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// LagLimits gives operators and gateways access to the limits of a node's logs.
type LagLimits struct {
	Manager       *Manager
	Confirmations Confirmations
}

// Confirmations is the state of the logs with the option confirm.
type Confirmations interface {
	// Admit lets a log continue asynchronously, and describes that. It returns "" if the log does not have the option.
	Admit(ctx context.Context, steps lifecycle.Steps, log geo.CommitLog, until time.Time, reason string) (string, error)
}

// Admit handles an api.AdmitRequest.
func (l LagLimits) Admit(ctx context.Context, op api.AdmitRequest, report api.Report) (api.Outcome, error) {
	id, err := geo.ParseCommitLog(op.Log)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	until := time.Now().Add(time.Duration(op.Seconds) * time.Second).Truncate(time.Second)
	steps := lifecycle.NewSteps(report, op.DryRun)
	// A log with confirm needs neither to be open nor to be led by this node, and all its queues share the permission.
	// Its max_unreplicated applies to one queue, and is lifted too if the request names one that is open.
	unconfirmed, err := l.Confirmations.Admit(ctx, steps, id, until, op.Reason)
	if err != nil {
		return api.Outcome{}, err
	}
	text, err := l.liftLimit(ctx, steps, op, until)
	switch {
	case unconfirmed == "":
		return api.Outcome{Text: text}, err
	case err == nil:
		return api.Outcome{Text: unconfirmed + "; " + text}, nil
	case errors.Is(err, api.ErrElsewhere) && l.hasLimit(id):
		return api.Outcome{}, err // the leader repeats the first step
	}
	return api.Outcome{Text: unconfirmed}, nil
}

// hasLimit reports whether a queue slows or refuses producers when it exceeds max_unreplicated.
func (l LagLimits) hasLimit(id geo.CommitLog) bool {
	log := l.Manager.Workers.LagLimiterOf(id)
	if log == nil {
		return false
	}
	limit := log.Current().MaxUnreplicated
	return limit.Entries > 0 && limit.Action != configs.ActionWarn
}

// liftLimit suspends max_unreplicated for one queue, and describes that.
func (l LagLimits) liftLimit(ctx context.Context, steps lifecycle.Steps, op api.AdmitRequest, until time.Time) (string, error) {
	own, err := l.Manager.Local.OriginLog(op.Log)
	if err != nil {
		return "", err
	}
	log := l.Manager.Workers.LagLimiterOf(own.ID)
	if log == nil {
		return "", fmt.Errorf("%w: %s no longer runs on this node", api.ErrNotFound, op.Log)
	}
	if log.queue.Former() {
		return "", fmt.Errorf("%w: producers no longer write to %s: name one of %s", api.ErrRefused, op.Log, geo.Streams(log.queue.Spread().CommitLogs(log.ID.Log, log.ID.Origin)))
	}
	if !l.hasLimit(own.ID) {
		return "", fmt.Errorf("%w: %s neither refuses nor slows producers because of replication lag: it has no max_unreplicated with action refuse or slow, and no confirm", api.ErrRefused, op.Log)
	}
	text := fmt.Sprintf("producers may write to %s until %s, regardless of replication lag", op.Log, until.UTC().Format(time.RFC3339))
	err = steps.Do(ctx, "admit producers", 0, "", func(context.Context, func(uint64)) error {
		log.admit(until)
		log.refuse()
		log.Event(control.LogUnreplicated, text+lifecycle.Because(op.Reason))
		return nil
	})
	return text, err
}

// Brakes returns the delays that gateways must apply to the topics of logs with too large a backlog.
func (l LagLimits) Brakes() (brakes []gateway.Throttle) {
	for _, log := range l.Manager.Workers.LagLimiters() {
		if hold := log.Delay(); hold > 0 {
			for _, topic := range log.Current().Topics {
				brakes = append(brakes, gateway.Throttle{Topic: topic, Hold: hold})
			}
		}
	}
	return brakes
}
