package cursors

import (
	"time"

	"geomq/broker/consume/demand"
	"geomq/internal/sys"
)

const (
	// successorTimeout is how long a deposed leader collects requests for the next one.
	successorTimeout = 3 * time.Second
	// lateAckTimeout is how much longer it collects acknowledgements.
	lateAckTimeout = 100 * time.Millisecond
)

// remainder is the part of a leader's state that its successor cannot load.
type remainder struct {
	// inputs are the requests that have not been answered.
	inputs []input
	// unstored has the encoded cursors that exist only in memory.
	unstored []byte
}

// retire ends all consumers, and starts the last write.
func (p *leader) retire() (left remainder) {
	closing := p.service.ctx.Err() != nil
	if closing {
		p.receive(time.Now())
	}
	for _, c := range p.consumers {
		c.endWatches(time.Now())
		c.pulls.dropFetches()      // relays fetch again when the next leader announces itself
		if !closing || !c.stored { // otherwise they stay recorded, and the next leader notifies them
			left.inputs = append(left.inputs, c.takePulls()...)
		}
		if !c.stored && !c.placeholder {
			left.unstored = c.cursor.AppendState(left.unstored, c.name)
		}
		c.record()
		c.close()
	}
	p.out.finish()
	return left
}

// handOver waits for the next leader, and passes cursors and requests to it. Without a subscriber, acknowledgements would be dropped
// during the election, and members that pull would get "no responders".
func (p *leader) handOver(left remainder) {
	intact := !sys.IsClosed(p.store.Closed())
	if p.service.clustered() && intact && p.service.lead(p.id) == nil {
		select {
		case <-p.intake.superseded:
		case <-time.After(successorTimeout):
		case <-p.service.ctx.Done():
		}
	}
	p.service.lead(p.id)
	p.intake.closeToBrokers()
	if intact && len(left.unstored) > 0 { // otherwise the next copy may have other entries
		// On failure these consumers end, as they do if their broker fails.
		_, _ = p.service.Client(p.id).call(p.service.ctx, request{Verb: verbTakeOver, Cursors: left.unstored})
	}
	if p.service.clustered() && intact {
		p.forwardLateAcks()
	}
	p.intake.close() // only now, because the next leader drops the acknowledgements for cursors that it does not have yet
	queued, _ := p.intake.take(nil)
	p.forward(append(left.inputs, queued...))
}

// forwardLateAcks keeps collecting acknowledgements in the background. One that a third broker has routed before it knew of the next
// leader can arrive after that leader's announcement. Most of them reach that leader too, so only plain acknowledgements are
// forwarded, and without their reply subjects.
func (p *leader) forwardLateAcks() {
	late := new(intake)
	late.init(p.cfg.Host, p.intake.stream, nil, p.intake.onError)
	late.subscribe(&late.members, late.ackPrefix+ackFields, func(subject, _, _, body []byte) {
		if len(body) == 0 || string(body) == replyAck {
			late.addAck(subject, nil, body)
		}
	})
	time.AfterFunc(lateAckTimeout, func() {
		late.close()
		acks, _ := late.take(nil)
		p.forward(acks)
	})
}

// forward repeats the acknowledgements, and asks the senders of pull requests to pull again.
func (p *leader) forward(inputs []input) {
	sender, err := p.cfg.Host.Sender()
	if err != nil { // the server has stopped, and its clients reconnect
		return
	}
	for _, in := range inputs {
		switch {
		case in.kind == ackInput:
			sender.Send(in.subject, "", in.reply, nil, []byte(in.body))
		case in.kind == pullInput && p.mayReply(in.reply):
			sender.Send(in.reply, "", "", demand.Header(demand.LeadershipChange), nil)
		}
	}
}
