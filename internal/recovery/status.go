package recovery

import (
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/logrecovery"
	"geomq/internal/logs"
)

// show publishes the state of recovery for the admin API.
func (rec *recovery) show(decision logrecovery.Decision) {
	rec.origin.Update(func(s *logs.State) {
		shown := admin.Opening{Text: decision.String(), Since: time.Now()}
		if s.Recovery != nil && s.Recovery.Text == shown.Text {
			shown.Since = s.Recovery.Since
		}
		switch step := decision.(type) {
		case logrecovery.Wait:
			shown.State, shown.Silent = "asking", step.For
			if step.Until > logs.StartupWait {
				shown.State, shown.Until = "waiting", time.Now().Add(step.Until-rec.waited)
			}
		case logrecovery.PullBack:
			shown.State, shown.From, shown.Through = "pulling", step.From[0], step.Through
		case logrecovery.Rebuild:
			shown.State, shown.From = "pulling", step.From[0]
		case logrecovery.PutBack:
			shown.State, shown.Through = "pulling", step.Range.Last
		case logrecovery.NewEpoch, logrecovery.Finish, logrecovery.WriteOff:
			shown.State = "skipping"
		case logrecovery.Open:
			return
		}
		s.Recovery = &shown
	})
}

// showPulled publishes the progress of a pull.
func (rec *recovery) showPulled(from geo.Region, applied geo.Offset) {
	rec.origin.Update(func(s *logs.State) {
		if s.Recovery != nil {
			shown := *s.Recovery
			shown.From, shown.Pulled = from, applied
			s.Recovery = &shown
		}
	})
}
