package consensus

const (
	// maxPace limits the election timeout to 2 to 4 s. A leader's heartbeats then still reach a follower with the shortest timeout in time.
	maxPace = electionTicks - 1
	// failedElections is the number of consecutive failed elections after which the pace doubles. Fewer happen by chance.
	failedElections = 2
	// An election has succeeded once a leader has lasted for stableTicks. The pace halves each time that it has lasted for relaxTicks.
	stableTicks = 2 * electionTicks
	relaxTicks  = 600
	// A message is late if its sender has been silent for more than lateTicks of Raft.
	lateTicks = 3
)

// pacer lengthens Raft's timeouts while brokers are starved of CPU time, or their disks are slow. A vote can then take longer than the election
// timeout, so that the shard would have no leader for as long as that lasts. Late heartbeats would also depose healthy leaders, and each new
// leader adds the load of starting the tasks of its logs.
type pacer struct {
	// doublings is the logarithm of the pace, which is the number of ticks for each tick of Raft.
	doublings int
	// ledTicks counts the consecutive ticks with a leader.
	ledTicks int
	// calmTicks is like ledTicks, but also begins again with each late message.
	calmTicks int
	// elections counts the campaigns since the last stable leader, as long as some member was heard between them.
	elections int
	heard     bool
}

// tick reports whether Raft's clock advances at a tick.
func (p *pacer) tick(number uint64, hasLeader bool) bool {
	p.ledTicks++
	p.calmTicks++
	pace := p.pace()
	switch {
	case !hasLeader:
		p.ledTicks = 0
		p.calmTicks = 0
	case p.ledTicks == stableTicks*pace:
		p.elections = 0
	case p.calmTicks%relaxTicks == 0:
		p.doublings = max(p.doublings-1, 0)
	}
	return number%uint64(pace) == 0
}

func (p *pacer) pace() int { return min(1<<p.doublings, maxPace) }

// received records the ticks between two messages that a leader and its follower have exchanged in one term.
func (p *pacer) received(silentTicks uint64) {
	if silentTicks <= uint64(lateTicks*p.pace()) {
		return
	}
	p.calmTicks = 0
	if p.pace() < maxPace {
		p.doublings++
	}
}

// campaigned records that this member has begun an election. If nobody has answered the previous one, a longer timeout would not help.
func (p *pacer) campaigned() {
	if !p.heard {
		p.elections = 0
	}
	p.heard = false
	p.elections++
	if p.elections > failedElections && 1<<p.doublings < maxPace {
		p.doublings++
		p.elections = 1
	}
}
