package confirmations

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// startupDelay is how long a node may need to read its control log.
const startupDelay = 3 * time.Second

// stateEvent is the payload of a control.LogConfirmation record. Regions is 0 if the option has been disabled.
type stateEvent struct {
	Regions     int              `json:"regions"`
	Fallback    string           `json:"fallback,omitempty"`
	State       api.ConfirmState `json:"state,omitempty"`
	RPOZero     bool             `json:"rpo_zero,omitempty"`
	Unconfirmed geo.Range        `json:"unconfirmed,omitzero"`
	Confirmed   geo.Offset       `json:"confirmed,omitempty"`
	Why         string           `json:"why,omitempty"`
	Until       time.Time        `json:"admitted_until,omitzero"`
	// Deliverable is set while the log acknowledges no new messages. It is the last offset that groups may receive until that ends.
	Deliverable *geo.Offset `json:"deliverable,omitempty"`

	at time.Time
}

func eventOf(state api.Confirmation) stateEvent {
	return stateEvent{
		Regions: state.Regions, Fallback: state.Fallback, State: state.State, RPOZero: state.RPOZero,
		Unconfirmed: state.Unconfirmed, Confirmed: state.Confirmed, Why: state.Why, Until: state.AdmittedUntil,
	}
}

// describes reports whether a state differs from the event only in details.
func (e stateEvent) describes(state api.Confirmation) bool {
	sameSettings := e.Regions == state.Regions && e.Fallback == state.Fallback && e.Until.Equal(state.AdmittedUntil)
	return sameSettings && e.State == state.State && e.RPOZero == state.RPOZero
}

func (s *Service) record(log *logs.Log, event stateEvent, text string) (written <-chan struct{}) {
	payload, _ := json.Marshal(event) // plain data
	return s.Events.Record(control.Record{
		Kind: control.LogConfirmation, Key: log.Key(control.LogConfirmation), Log: log.ID.Stream(), Text: text, Payload: control.Payload(payload),
	})
}

// recordDisabled withdraws a log's last state, so that other regions stop reporting RPO 0. The option may have been removed
// while the node was stopped, so it also waits for the records of earlier runs.
func (s *Service) recordDisabled(ctx context.Context, log *logs.Log, reconfigured <-chan struct{}) {
	last, known := s.lastEvent(log.ID)
	if !known {
		select {
		case <-time.After(startupDelay):
			last, _ = s.lastEvent(log.ID)
		case <-reconfigured:
		case <-ctx.Done():
		}
	}
	if last.Regions > 0 {
		s.record(log, stateEvent{}, fmt.Sprintf("%s no longer has the option confirm, and acknowledges messages without waiting for other regions", log.ID))
	}
}

func (s *Service) readState(r control.Record) error {
	id, err := geo.ParseCommitLog(r.Log)
	if err != nil {
		return err
	}
	event := stateEvent{at: r.At}
	if err := json.Unmarshal([]byte(r.Payload), &event); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reported[id] = event
	return nil
}

func (s *Service) lastEvent(id geo.CommitLog) (event stateEvent, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	event, known = s.reported[id]
	return event, known
}

// Show returns the state of a log's copy for the status, or nil if the log does not have the option.
func (s *Service) Show(log *logs.Log) *api.Confirmation {
	if q := s.find(log.ID); q != nil {
		if state := q.show(); state != nil {
			return state
		}
	}
	settings := log.Current().Confirm
	event, known := s.lastEvent(log.ID)
	switch {
	case log.NoOrigin(), known && event.Regions == 0 && !settings.Enabled():
		return nil
	case event.Regions > 0:
		return &api.Confirmation{
			Regions: event.Regions, Fallback: event.Fallback, State: event.State, RPOZero: event.RPOZero && settings.Enabled(),
			Unconfirmed: event.Unconfirmed, Why: event.Why, Since: event.at, AdmittedUntil: event.Until, Reported: true,
		}
	case settings.Enabled():
		return &api.Confirmation{
			Regions: settings.Regions, Fallback: string(settings.Fallback), State: api.ConfirmUnknown, Reported: true,
			Why: fmt.Sprintf("%s has not reported that it applies the option confirm", log.ID.Origin),
		}
	}
	return nil
}

// setState stores the leader's assessment.
func (q *queue) setState(state api.Confirmation) {
	q.mu.Lock()
	defer q.mu.Unlock()
	state.Since = time.Now().UTC()
	if q.state != nil && q.state.State == state.State && q.state.RPOZero == state.RPOZero {
		state.Since = q.state.Since
	}
	q.state = &state
}

// show returns the current state, or nil unless this node leads the log.
func (q *queue) show() *api.Confirmation {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.state == nil {
		return nil
	}
	state := *q.state
	state.Confirming = q.tracker.confirming(time.Now())
	state.Waiting = len(q.tracker.held)
	state.TimedOut = q.timedOut
	state.Refused = q.refused
	return &state
}
