package retention

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// The payloads of a control.RetentionHeld record.
const (
	heldPayload     control.Payload = `{"held":true}`
	releasedPayload control.Payload = `{"held":false}`
)

// restoreState is the region's last control.RetentionHeld record.
type restoreState struct {
	last atomic.Pointer[control.Record]
}

func (s *restoreState) read(r control.Record) { s.last.Store(&r) }

func (s *restoreState) isHeld() bool {
	last := s.last.Load()
	return last != nil && last.Payload == heldPayload
}

// isRecorded reports whether the control log accounts for a restore that preceded a time.
func (s *restoreState) isRecorded(before time.Time) bool {
	last := s.last.Load()
	return last != nil && (last.Payload == heldPayload || last.At.After(before))
}

func (s *Service) isMarked() bool { return s.DataDir.Marker.MarkedUnclean(checkpoint.RestoredMark) }

// recordRestore replaces the mark of a restored data directory with a record. A slave waits for its master's record.
func (s *Service) recordRestore(ctx context.Context) error {
	if !s.isMarked() {
		return nil
	}
	if !s.restore.isRecorded(s.Started) {
		if s.CheckMayDefine() != nil {
			return nil
		}
		text := fmt.Sprintf("%s was restored from a backup, so retention removes no message until: %s", s.Config.Region, s.releaseCommand())
		if err := s.record(ctx, heldPayload, text); err != nil {
			return err
		}
	}
	return s.DataDir.Marker.Settle(checkpoint.RestoredMark)
}

func (s *Service) record(ctx context.Context, payload control.Payload, text string) error {
	r, err := s.RecordReliably(ctx, control.Record{Kind: control.RetentionHeld, Key: string(control.RetentionHeld), Text: text, Payload: payload})
	if err == nil {
		s.restore.read(r)
	}
	return err
}

func (s *Service) releaseCommand() string {
	return "geomq log release --region " + string(s.Config.Region)
}

// Needs implements Source. A restored region needs all messages.
func (s *Service) Needs(context.Context, *logs.Log, geo.Range) ([]logs.Need, error) {
	// In this order, because the record is written before the mark is removed.
	if !s.isMarked() && !s.restore.isHeld() {
		return nil, nil
	}
	return []logs.Need{{By: api.WaitsForRestore, Name: string(s.Config.Region), Release: "once you no longer need them: " + s.releaseCommand()}}, nil
}

// Release handles an api.ReleaseRetentionRequest.
func (s *Service) Release(ctx context.Context, op api.ReleaseRetentionRequest, report api.Report) (api.Outcome, error) {
	if err := s.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	region := s.Config.Region
	if !s.isMarked() && !s.restore.isHeld() {
		return api.Outcome{Text: fmt.Sprintf("retention in %s is not waiting after a restore; geomq status names any other hold", region)}, nil
	}
	text := fmt.Sprintf("retention in %s no longer waits after its restore", region)
	note := "messages beyond the limits are deleted in all regions, unless a group or a region still needs them"
	err := lifecycle.NewSteps(report, op.DryRun).Do(ctx, "release retention", 0, note, func(ctx context.Context, _ func(uint64)) error {
		if err := s.record(ctx, releasedPayload, text+lifecycle.Because(op.Reason)); err != nil {
			return err
		}
		return s.recordRestore(ctx)
	})
	if op.DryRun {
		text = fmt.Sprintf("retention in %s would no longer wait after its restore", region)
	}
	return api.Outcome{Text: text}, err
}
