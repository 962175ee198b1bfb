package natslink

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/mirror"
)

const (
	askSubject  = "geomq.ask"
	tellSubject = "geomq.tell"
	putSubject  = "geomq.put."
	// askAgain is how long a region that could not be reached counts as
	// unreachable for all who ask meanwhile: many links ask at the same moment.
	askAgain = 300 * time.Millisecond
)

// asking is the connection by which one region is asked, kept between questions.
type asking struct {
	mu      sync.Mutex // guards what follows
	nc      *nats.Conn
	address string        // of nc
	dialing chan struct{} // closed when the connection is there or has failed; nil: nobody dials
	failed  time.Time
	err     error
}

// Ask implements mirror.Asker: it sends a question to any source of region to, or to
// that of a node. All questions to one share one connection, which is given up when one
// stays unanswered: a path that is cut shows by silence alone.
func (d *Dialer) Ask(ctx context.Context, to geo.Region, question []byte) ([]byte, error) {
	return d.request(ctx, to, &nats.Msg{Subject: d.subject(askSubject, to), Data: question})
}

// Tell brings a word to all nodes of region to, or to one node, and returns the first
// answer. It uses the connection of Ask.
func (d *Dialer) Tell(ctx context.Context, to geo.Region, word []byte) ([]byte, error) {
	return d.request(ctx, to, &nats.Msg{Subject: d.subject(tellSubject, to), Data: word})
}

// Put brings what a client has published to one node of region to, and returns its answer. It uses the
// connection of Ask.
func (d *Dialer) Put(ctx context.Context, to geo.Region, m *nats.Msg) ([]byte, error) {
	return d.request(ctx, to, &nats.Msg{Subject: putSubject + m.Subject, Header: m.Header, Data: m.Data})
}

// request tries the next of a region's brokers where one has nobody who answers: of several
// that don't belong to one cluster, one serves.
func (d *Dialer) request(ctx context.Context, to geo.Region, question *nats.Msg) ([]byte, error) {
	a := d.asking(to)
	for tries := len(d.Addresses(to)); ; tries-- {
		nc, waited, err := a.connect(ctx, d, to)
		if err != nil {
			return nil, err
		}
		answer, err := nc.RequestMsgWithContext(ctx, question)
		if err == nil {
			return answer.Data, nil
		}
		if errors.Is(err, nats.ErrNoResponders) {
			if tries > 1 {
				d.avoid(a.leave(nc))
				continue
			}
			return nil, fmt.Errorf("ask %s: %w", to, mirror.ErrNoSource)
		}
		if !waited { // else the question had less time than the path may need
			d.avoid(a.leave(nc))
		}
		return nil, fmt.Errorf("ask %s: %w", to, err)
	}
}

// muteFor is how long a broker that had nobody who answers for its region comes behind
// the region's others.
const muteFor = 5 * time.Second

// avoid records that a broker did not answer for its region. Dialling a frozen broker again would use up the timeout of the
// next request.
func (d *Dialer) avoid(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mute == nil {
		d.mute = map[string]time.Time{}
	}
	d.mute[address] = time.Now()
}

// order has addresses in any order, but those last where nobody answered lately.
func (d *Dialer) order(addresses []string) []string {
	shuffled := make([]string, len(addresses))
	for i, at := range rand.Perm(len(addresses)) {
		shuffled[i] = addresses[at]
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	slices.SortStableFunc(shuffled, func(a, b string) int { return d.muted(a).Compare(d.muted(b)) })
	return shuffled
}

// muted is when nobody answered at an address, the zero time where that is long ago.
func (d *Dialer) muted(address string) time.Time {
	if at := d.mute[address]; time.Since(at) < muteFor {
		return at
	}
	return time.Time{}
}

// Close ends the connections by which regions were asked; sessions have their
// own. Nobody asks any more.
func (d *Dialer) Close() {
	d.mu.Lock()
	asked := d.asked
	d.asked, d.closed = nil, true
	d.mu.Unlock()
	d.dialling.Wait()
	for _, a := range asked {
		a.giveUp(nil)
	}
}

func (d *Dialer) asking(to geo.Region) *asking {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.asked == nil {
		d.asked = map[geo.Region]*asking{}
	}
	if d.asked[to] == nil {
		d.asked[to] = &asking{}
	}
	return d.asked[to]
}

// connect returns the connection, and whether it had to be waited for. A question that can't wait
// for that leaves it to those that follow: on a slow path it takes longer than a
// question may.
func (a *asking) connect(ctx context.Context, d *Dialer, to geo.Region) (nc *nats.Conn, waited bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.nc != nil && !a.nc.IsClosed() {
		return a.nc, false, nil
	}
	if a.dialing == nil {
		if a.err != nil && time.Since(a.failed) < askAgain {
			return nil, false, a.err
		}
		a.dialing = make(chan struct{})
		d.dialling.Go(func() { a.dial(d, to) })
	}
	dialing := a.dialing
	a.mu.Unlock()
	select {
	case <-dialing:
	case <-ctx.Done():
	}
	a.mu.Lock()
	switch {
	case a.nc != nil:
		return a.nc, true, nil
	case a.dialing != nil:
		return nil, true, fmt.Errorf("connect to %s: %w", to, context.Cause(ctx))
	}
	return nil, true, a.err
}

// dial opens the connection, to whichever of the region's brokers answers.
func (a *asking) dial(d *Dialer, to geo.Region) {
	addresses := d.Addresses(to)
	err := unheard(to)
	var nc *nats.Conn
	var address string
	for _, address = range d.order(addresses) {
		if d.isClosed() {
			break
		}
		if nc, err = d.connect(context.Background(), to, address); err == nil {
			break
		}
		d.avoid(address)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nc, a.address, a.err, a.failed = nc, address, err, time.Now()
	if len(addresses) == 0 {
		a.failed = time.Time{} // nothing was tried: whoever asks next may find that gossip knows more
	}
	close(a.dialing)
	a.dialing = nil
}

func (d *Dialer) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// leave closes nc and returns its address, or "" if another connection has replaced it.
func (a *asking) leave(nc *nats.Conn) (address string) {
	a.mu.Lock()
	if a.nc == nc {
		address = a.address
	}
	a.mu.Unlock()
	a.giveUp(nc)
	return address
}

// giveUp closes nc unless another has taken its place; nil closes whatever there
// is.
func (a *asking) giveUp(nc *nats.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.nc != nil && (nc == nil || a.nc == nc) {
		a.nc.Close()
		a.nc = nil
	}
}
