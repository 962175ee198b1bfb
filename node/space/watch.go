package space

import (
	"context"
	"time"

	"geomq/geo/sleep"
	"geomq/node/gate"
)

// Pause is how often the room on the disk is measured. What fits into the
// last percents of a disk takes longer to come.
const Pause = time.Second

// Watch follows the space until ctx ends: below one threshold links stop, below the other
// producers are refused at a gate, and both go on by themselves when there is room again.
// They need not be refused while other brokers are about to take the node's work, as heirs
// tells. If they have not after roomHandover, they won't.
func (s *Space) Watch(ctx context.Context, producers *gate.Gate, heirs func(context.Context) bool) {
	for ctx.Err() == nil {
		s.Look()
		if s.Refusal() == "" || time.Since(s.Now().Since) >= roomHandover || !heirs(ctx) {
			producers.Close(gate.Disk, s.Refusal())
		}
		sleep.For(ctx, Pause)
	}
}

// Tell measures at once, and tells a gate, before logs are opened.
func (s *Space) Tell(producers *gate.Gate) {
	s.Look()
	producers.Close(gate.Disk, s.Refusal())
}

// roomHandover is how long a broker with a full disk hands over its leads before it
// refuses producers.
const roomHandover = 10 * time.Second
