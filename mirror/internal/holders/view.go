package holders

import (
	"fmt"
	"time"

	"geomq/geo"
)

// View is a snapshot of a Chooser's state for status output.
type View struct {
	// Current is the holder whose session is open or being opened, or "" between sessions.
	Current geo.Region
	// Why is the reason why the link does not pull from the origin, or "" if it does.
	Why      string
	Holders  []HolderView
	Switches uint64 // number of times that streaming moved to a different holder
}

// HolderView is the known state of one holder.
type HolderView struct {
	Holder geo.Region
	Origin bool
	// Replied is false if the holder did not answer the last query or was never queried.
	Replied bool
	Ready   bool
	// At is when the last query was answered or timed out; negative if there was none.
	At        time.Duration
	Last      geo.Offset
	Time      time.Time
	RoundTrip time.Duration
	// AvoidedUntil is 0 if the holder is not avoided. Otherwise Avoided gives the reason.
	AvoidedUntil time.Duration
	Avoided      string
}

// View returns the state at time now.
func (c *Chooser) View(now time.Duration) View {
	v := View{Why: c.why(now), Switches: c.switches, Holders: make([]HolderView, 0, len(c.candidates))}
	if c.current != nil {
		v.Current = c.current.region
	}
	for _, d := range c.candidates {
		k := HolderView{Holder: d.region, Origin: d == c.origin, Replied: d.replied, At: d.at,
			Ready: d.replied && d.reply.Ready, Last: d.reply.Last, Time: d.reply.Time, RoundTrip: d.reply.RoundTrip}
		if d.isAvoided(now) {
			k.AvoidedUntil, k.Avoided = d.avoidedUntil, d.avoided
		}
		v.Holders = append(v.Holders, k)
	}
	return v
}

// why returns the reason why the link does not pull from the origin.
func (c *Chooser) why(now time.Duration) string {
	o := c.origin
	switch {
	case o == nil || c.current == o:
		return ""
	case c.current == nil && !c.originMissing(now): // between sessions; the next may be with the origin
		return ""
	case o.isAvoided(now):
		return fmt.Sprintf("%s is avoided: %s", o.region, o.avoided)
	case c.originSlow(now):
		return fmt.Sprintf("the path from %s was too slow", o.region)
	case o.at == never || !o.replied:
		return fmt.Sprintf("%s does not answer", o.region)
	case !o.reply.Ready:
		return fmt.Sprintf("%s does not serve the log yet", o.region)
	case !c.reaches(o):
		return fmt.Sprintf("%s has the log only from offset %d", o.region, o.reply.First)
	case o.good == 0:
		return fmt.Sprintf("%s ends at offset %d, before the replica", o.region, o.reply.Last)
	}
	return fmt.Sprintf("%s responds again; the link fails back after %d consecutive replies, %d so far", o.region, c.requiredReplies(), o.good)
}
