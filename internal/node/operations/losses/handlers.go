package losses

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// Register adds the operation and the query of this package to h.
func (t *Tracker) Register(h *api.Handlers) {
	api.HandleOperation(h, t.AcceptLoss)
	api.Handle[api.ListLosses](h, t.Losses)
}

// AcceptLoss handles an api.AcceptLossRequest.
func (t *Tracker) AcceptLoss(ctx context.Context, op api.AcceptLossRequest, report api.Report) (api.Outcome, error) {
	if err := t.CheckMayDefine(); err != nil {
		return api.Outcome{}, err
	}
	losses := slices.DeleteFunc(t.unaccepted(), func(r control.Record) bool { return op.Region != "" && r.Region != op.Region })
	if len(losses) == 0 {
		return api.Outcome{Text: "there is no loss to accept"}, nil
	}
	steps := lifecycle.NewSteps(report, op.DryRun)
	var subjects []string
	for _, loss := range losses {
		subjects = append(subjects, subjectOf(loss))
		name := fmt.Sprintf("accept the loss of %s in %s at %s", subjectOf(loss), loss.Region, loss.At.Format(time.RFC3339Nano))
		err := steps.Do(ctx, name, 0, loss.Text, func(ctx context.Context, _ func(uint64)) error { return t.accept(ctx, loss, op.Reason) })
		if err != nil {
			return api.Outcome{}, err
		}
	}
	verb := "is"
	if op.DryRun {
		verb = "would be"
	}
	return api.Outcome{Text: fmt.Sprintf("the possible loss of messages of %s %s accepted", api.Abbreviate(subjects), verb)}, nil
}

// accept records the acceptance of one report, and waits until it is on disk.
func (t *Tracker) accept(ctx context.Context, loss control.Record, reason string) error {
	acceptance := control.Record{Kind: control.LossAccepted, Key: acceptanceKey(loss), Text: fmt.Sprintf(
		"the possible loss of messages of %s, which %s reported at %s, was accepted%s",
		subjectOf(loss), loss.Region, loss.At.Format(time.RFC3339), lifecycle.Because(reason))}
	return t.record(ctx, acceptance)
}

// record writes an event, and applies it without waiting for the control log's follower.
func (t *Tracker) record(ctx context.Context, r control.Record) error {
	r, err := t.RecordReliably(ctx, r)
	if err == nil {
		t.Read(r)
	}
	return err
}
