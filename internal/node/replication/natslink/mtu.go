package natslink

import (
	"context"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
)

// A tunnel has a lower MTU than its hosts. If a firewall drops the ICMP messages that report this, connections open and
// heartbeats arrive, but the first large packet stops its connection for ever. A timeout alone could have any cause, so the
// probe compares connections that differ only in their maximum segment size.

// probedMTUs are the sizes of common tunnels, in ascending order from the minimum of IPv6.
var probedMTUs = []int{1280, 1360, 1380, 1400, 1420, 1440, 1450, 1460, 1480, 1500}

const (
	hostMTU = 0
	// echoSize is large enough for full packets, although TLS begins with small records.
	echoSize = 12 << 10
)

// ProbeMTU returns the largest of the usual packet sizes that passes to a broker and back, or zero if the host's own size does.
// known is false if the broker is unreachable, or the path is too unreliable to decide.
func (d *Dialer) ProbeMTU(ctx context.Context, to geo.Region, address string) (mtu int, known bool) {
	passed := d.echoAll(ctx, to, address, []int{hostMTU, probedMTUs[0]})
	if passed[0] || !passed[1] {
		return 0, passed[0]
	}
	passed = d.echoAll(ctx, to, address, slices.Concat(probedMTUs, []int{hostMTU, hostMTU}))
	if slices.Contains(passed[len(probedMTUs):], true) {
		return 0, true
	}
	firstFailed := slices.Index(passed, false)
	if firstFailed == 0 || slices.Contains(passed[firstFailed:], true) || ctx.Err() != nil {
		return 0, false
	}
	return probedMTUs[firstFailed-1], true
}

// echoAll tries the sizes concurrently, and reports which of them have passed.
func (d *Dialer) echoAll(ctx context.Context, to geo.Region, address string, mtus []int) []bool {
	passed := make([]bool, len(mtus))
	var all sync.WaitGroup
	for i, mtu := range mtus {
		all.Go(func() { passed[i] = d.echo(ctx, to, address, mtu) == nil })
	}
	all.Wait()
	return passed
}

// echo sends a message to itself through a broker, on a new connection.
func (d *Dialer) echo(ctx context.Context, to geo.Region, address string, mtu int) error {
	nc, err := d.connectWithMTU(ctx, to, address, mtu)
	if err != nil {
		return err
	}
	defer nc.Close()
	sub, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return err
	}
	if err := nc.Publish(sub.Subject, make([]byte, echoSize)); err != nil {
		return err
	}
	ctx, cancel := wan.WithTimeout(ctx, 2*time.Second, d, to)
	defer cancel()
	_, err = sub.NextMsgWithContext(ctx)
	return err
}
