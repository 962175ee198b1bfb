package group

import "geomq/geo"

// Here is the group's consumer on a part in this region.
type Here struct {
	Exists bool
	// Paused consumers deliver nothing; acknowledgements still count.
	Paused bool
	// Life and Turn are those for which it was given its position. Done counts only
	// where Life is that of the Progress.
	Life, Turn uint64
	Done       Position
	// Open is how many entries were delivered and are not acknowledged.
	Open int
}

// View is all that Next goes by.
type View struct {
	Self geo.Region
	// Worker is the region that should work on the part, as things are.
	Worker geo.Region
	// Gone tells that the region whose turn it is can't hand over: it has been given
	// up, or had its time.
	Gone bool
	// Settled tells that this region's members had their time for what they were given
	// before the consumer was paused.
	Settled bool
	// Waits tells that strict order wants another part finished first.
	Waits    bool
	Progress Progress
	Here     Here
	// End is the last offset that this region has of the log.
	End geo.Offset
}

// Step is what to do next about a part.
type Step int

const (
	// Rest is to do nothing.
	Rest Step = iota
	// Make is to create the consumer, paused.
	Make
	// Hold is to pause it.
	Hold
	// Serve is to give the paused consumer the position, to mark it with life and turn,
	// and to let it deliver, in this order: broken off anywhere, it is done again.
	Serve
	// Resume is to let the paused consumer go on as it is.
	Resume
	// HandOver is to give the next turn to Worker.
	HandOver
	// Take is to take the next turn without having been given it.
	Take
)

var steps = [...]string{"rest", "make", "hold", "serve", "resume", "hand over", "take"}

func (s Step) String() string { return steps[s] }

// Next says what a region has to do about a part.
func Next(v View) Step {
	mine := v.Progress.Turn.Region == v.Self
	switch {
	case !v.Here.Exists:
		return Make
	case mine && v.Worker == v.Self:
		return v.work()
	case !v.Here.Paused:
		return Hold
	case mine && (v.Here.Open == 0 || v.Settled || !v.begun()):
		return HandOver
	case !mine && v.Worker == v.Self && v.Gone:
		return Take
	}
	return Rest
}

// begun tells whether the consumer has worked in this turn.
func (v *View) begun() bool {
	return v.Here.Life == v.Progress.Life && v.Here.Turn == v.Progress.Turn.Number
}

// Own is what this region's consumer is done with, as far as that counts.
func (v *View) Own() Position {
	if v.Here.Life != v.Progress.Life {
		return nil
	}
	return v.Here.Done
}

// work keeps the consumer going. One that has nothing under way is brought up to what
// others have done meanwhile. So is one that rests and whose members had their time: if its
// disk is an older one, it has entries under way that were finished long ago. Where others have
// done more than is here, there is nothing to do until it comes: a consumer that went on now
// would deliver it again.
func (v *View) work() Step {
	if v.Waits && v.Here.Paused {
		return Rest
	}
	if v.Waits {
		return Hold
	}
	floor := v.Progress.Done.Floor()
	behind := v.Here.Done.Floor() < floor && (v.Here.Open == 0 || v.Here.Paused && v.Settled)
	switch {
	case v.begun() && !behind && v.Here.Paused:
		return Resume
	case v.begun() && !behind:
		return Rest
	case !v.Here.Paused:
		return Hold
	case floor > v.End:
		return Rest
	case v.Here.Life == v.Progress.Life && v.Here.Open > 0 && !v.Settled:
		return Rest // Serve would redeliver the messages that members are still processing
	}
	return Serve
}
