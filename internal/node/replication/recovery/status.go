package recovery

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// show publishes the state of recovery for the admin API.
func (rec *recovery) show(decision machine.Decision) {
	pull, _ := decision.(machine.PullBack)
	rec.origin.progress = pullProgress{first: pull.First, through: pull.Through}
	rec.origin.Update(func(s *logs.State) {
		shown := api.Opening{Text: decision.String(), Since: time.Now()}
		if s.Recovery != nil && s.Recovery.Text == shown.Text {
			shown.Since = s.Recovery.Since
		}
		switch step := decision.(type) {
		case machine.Wait:
			shown.State, shown.Silent = "asking", step.For
			if step.Until == 0 {
				shown.State = "waiting"
			} else if step.Until > logs.StartupWait {
				shown.State, shown.Until = "waiting", time.Now().Add(step.Until-rec.waited)
			}
		case machine.Compare:
			shown.State = "asking"
		case machine.PullBack:
			shown.State = "pulling"
			shown.From = step.From[0]
			shown.Through = step.Through
		case machine.Rebuild:
			shown.State, shown.From = "pulling", step.From[0]
		case machine.PutBack:
			shown.State, shown.Through = "pulling", step.Range.Last
		case machine.NewEpoch, machine.Finish, machine.WriteOff:
			shown.State = "skipping"
		case machine.Open:
			return
		}
		s.Recovery = &shown
		s.New = rec.machine.IsNew()
	})
}

// showStep publishes a step that precedes the first decision, and may take long.
func (rec *recovery) showStep(text string) {
	rec.origin.Update(func(s *logs.State) {
		s.Recovery = &api.Opening{State: "asking", Text: fmt.Sprintf("%s %s.", rec.origin.ID, text), Since: time.Now()}
	})
}

// showPulled publishes the progress of a pull.
func (rec *recovery) showPulled(link *mirror.LinkStatus) {
	percent, remaining := rec.origin.progress.update(time.Now(), link.Applied)
	var limitedPath string
	if link.Flow.Unpaid > rateLimitedFraction {
		limitedPath = fmt.Sprintf("%s:%s", link.From, rec.origin.Region)
	}
	rec.origin.Update(func(s *logs.State) {
		if s.Recovery != nil {
			shown := *s.Recovery
			shown.From, shown.Pulled = cmp.Or(link.From, shown.From), link.Applied
			shown.LimitedPath = limitedPath
			shown.Percent, shown.RemainingSeconds = percent, remaining
			s.Recovery = &shown
		}
	})
}

const (
	// rateLimitedFraction is the fraction of time that a pull must wait for a rate limit before the status names that.
	rateLimitedFraction = 0.25
	// minRateSample is how long a pull is measured before its remaining time is estimated.
	minRateSample = time.Second
	// maxRemaining caps the estimate, so that it fits a time.Duration.
	maxRemaining = 365 * 24 * time.Hour
)

// pullProgress estimates the progress of a pull of the offsets from first to through.
type pullProgress struct {
	first, through geo.Offset
	// The rate is measured from the first entry that arrived, at base and began, so that it excludes the time to connect.
	base  geo.Offset
	began time.Time
}

// update returns the percentage fetched and the seconds remaining, or nil for a value that is unknown.
func (p *pullProgress) update(now time.Time, applied geo.Offset) (percent *int, remaining *float64) {
	if p.first == 0 || p.through < p.first {
		return nil, nil
	}
	applied = min(max(applied, p.first-1), p.through)
	done := int(100 * float64(applied-(p.first-1)) / float64(p.through-(p.first-1)))
	if p.began.IsZero() && applied >= p.first {
		p.base, p.began = applied, now
	}
	elapsed := now.Sub(p.began)
	if p.began.IsZero() || applied <= p.base || elapsed < minRateSample {
		return &done, nil
	}
	seconds := math.Ceil(min(elapsed.Seconds()*float64(p.through-applied)/float64(applied-p.base), maxRemaining.Seconds()))
	return &done, &seconds
}
