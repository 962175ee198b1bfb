package bench

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// ErrScenario means that the LossConfig is invalid. The message names the field.
var ErrScenario = errors.New("invalid scenario")

// LossConfig configures Loss. Program is required.
type LossConfig struct {
	// Program is the path of the geomq binary.
	Program string
	// Regions defaults to three regions. The first one is killed.
	Regions []geo.Region
	// Rate is the messages per second per application. The default is 200.
	Rate int
	// Away is the duration of the outage. The default is 15 s.
	Away time.Duration
	// Dir is the parent directory for temporary data. The default is the system's.
	Dir string
	// Progress, if set, receives progress lines.
	Progress func(string)
}

func (c *LossConfig) fill() error {
	if len(c.Regions) == 0 {
		c.Regions = []geo.Region{"us-east", "eu-west", "ap-south"}
	}
	if c.Rate == 0 {
		c.Rate = 200
	}
	if c.Away == 0 {
		c.Away = 15 * time.Second
	}
	slices.Sort(c.Regions[1:])
	switch {
	case c.Program == "":
		return fmt.Errorf("%w: Program is empty", ErrScenario)
	case len(c.Regions) < 3:
		return fmt.Errorf("%w: at least three regions are required, so that two can declare the third down", ErrScenario)
	case c.Rate < 1 || c.Rate > 20_000:
		return fmt.Errorf("%w: Rate is %d, must be from 1 to 20,000", ErrScenario, c.Rate)
	case c.Away < time.Second:
		return fmt.Errorf("%w: Away is %s, must be 1 s at least", ErrScenario, c.Away)
	}
	return nil
}

func (c *LossConfig) logf(format string, args ...any) {
	if c.Progress != nil {
		c.Progress(fmt.Sprintf(format, args...))
	}
}

// LossStep is one timed step of the scenario.
type LossStep struct {
	Name string
	Took time.Duration
	// Bound is the time limit, or 0 for none.
	Bound time.Duration
}

// Missed reports whether the step exceeded its bound.
func (s LossStep) Missed() bool { return s.Bound > 0 && s.Took > s.Bound }

// LossReport is the result of Loss.
type LossReport struct {
	Lost  geo.Region
	Steps []LossStep
	// Published counts acknowledged messages and Worked those that the group received.
	Published, Worked int
	// Gone counts acknowledged messages that the group never received.
	Gone int
	// Twice counts messages received more than once. AllowedTwice is the limit: the group's in-flight messages plus one
	// second of acknowledgements.
	Twice, AllowedTwice int
	// Stored counts messages stored in two regions' logs because the first acknowledgement was lost. Twice includes
	// them.
	Stored int
}

// Missed lists the expectations that were not met.
func (r *LossReport) Missed() (missed []string) {
	for _, s := range r.Steps {
		if s.Missed() {
			missed = append(missed, fmt.Sprintf("%s took %s, more than %s", s.Name, s.Took.Round(time.Millisecond), s.Bound))
		}
	}
	if r.Gone > 0 {
		missed = append(missed, fmt.Sprintf("%d acknowledged messages were lost", r.Gone))
	}
	if r.Twice > r.AllowedTwice {
		missed = append(missed, fmt.Sprintf("%d messages were processed twice, more than %d", r.Twice, r.AllowedTwice))
	}
	return missed
}
