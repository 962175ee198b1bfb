package recovery

import (
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/logrecovery"
	"geomq/internal/logs"
)

// show publishes the state of recovery for the admin API.
func (o *recovery) show(decision logrecovery.Decision) {
	o.origin.Update(func(s *logs.State) {
		shown := admin.Opening{Text: decision.String(), Since: time.Now()}
		if s.Opening != nil && s.Opening.Text == shown.Text {
			shown.Since = s.Opening.Since
		}
		switch step := decision.(type) {
		case logrecovery.Wait:
			shown.State, shown.Silent = "asking", step.For
			if step.Until > logs.StartupWait {
				shown.State, shown.Until = "waiting", time.Now().Add(step.Until-o.waited)
			}
		case logrecovery.PullBack:
			shown.State, shown.From, shown.Through = "pulling", step.From[0], step.Through
		case logrecovery.Anew:
			shown.State, shown.From = "pulling", step.From[0]
		case logrecovery.PutBack:
			shown.State, shown.Through = "pulling", step.Range.Last
		case logrecovery.NewEpoch, logrecovery.Finish, logrecovery.WriteOff:
			shown.State = "skipping"
		case logrecovery.Open:
			return
		}
		s.Opening = &shown
	})
}

// showPulled publishes the progress of a pull.
func (o *recovery) showPulled(from geo.Region, applied geo.Offset) {
	o.origin.Update(func(s *logs.State) {
		if s.Opening != nil {
			shown := *s.Opening
			shown.From, shown.Pulled = from, applied
			s.Opening = &shown
		}
	})
}
