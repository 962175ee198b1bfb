package confirmations

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/lifecycle"
)

// admission is the payload of a control.LogAdmitted record.
type admission struct {
	Log   geo.LogName `json:"log"`
	Until time.Time   `json:"until"`
}

// Admit lets all of this region's queues of a log continue asynchronously until a time, and describes that. It replaces an
// earlier permission. It returns "" if the log does not have the option.
func (s *Service) Admit(ctx context.Context, steps lifecycle.Steps, id geo.CommitLog, until time.Time, reason string) (text string, err error) {
	log, _ := s.Configured.Named(id.Log)
	if !log.Confirm.Enabled() || id.Origin != s.region {
		return "", nil
	}
	if err := s.Role.CheckLeader(); err != nil {
		return "", err
	}
	order := admission{Log: sourceOf(&log), Until: until.UTC()}
	text = fmt.Sprintf("until %s, %s acknowledges messages in %s even if too few regions confirm them; those would be lost with %[3]s",
		order.Until.Format(time.RFC3339), order.Log, s.region)
	payload, _ := json.Marshal(order) // plain data
	record := control.Record{
		Kind: control.LogAdmitted, Key: string(control.LogAdmitted) + "/" + string(order.Log),
		Text: text + lifecycle.Because(reason), Payload: control.Payload(payload),
	}
	err = steps.Do(ctx, "allow asynchronous operation", 0, "all queues of "+string(order.Log), func(ctx context.Context, _ func(uint64)) error {
		select {
		case <-s.Events.Record(record):
			s.applyAdmission(order)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	return text, err
}

// Required returns how many other regions must have each acknowledged message of a log. It returns 0 if the log may
// currently continue asynchronously.
func (s *Service) Required(id geo.CommitLog) (regions int) {
	if !s.isConfirmable(id) {
		return 0
	}
	s.queueOf(id).inspect(func(t *tracker, now time.Time) {
		if !t.allowsAsync(now) {
			regions = t.Regions
		}
	})
	return regions
}

func (s *Service) readAdmission(r control.Record) error {
	var order admission
	if err := json.Unmarshal([]byte(r.Payload), &order); err != nil {
		return err
	}
	s.applyAdmission(order)
	return nil
}

func (s *Service) applyAdmission(order admission) {
	s.mu.Lock()
	s.admitted[order.Log] = order.Until
	s.mu.Unlock()
	s.Reconfigure()
}
