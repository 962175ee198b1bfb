package api

import (
	"time"
)

// Deprecated: Use [Assessment.Critical].
func (a *Assessment) Grave() bool { return a.Critical() }

// Deprecated: Use [Status.Dashboard].
func (s *Status) Desk() Dashboard { return s.Dashboard() }

// Deprecated: Use [Status.CriticalProblems].
func (s *Status) Waking() []Problem { return s.CriticalProblems() }

// Deprecated: Use [Link.Bottleneck].
func (l *Link) Holding(at time.Time) Bottleneck { return l.Bottleneck(at) }
