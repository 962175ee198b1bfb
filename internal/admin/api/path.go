package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
)

// pathCut is the condition of a path from a region that this node cannot reach, although another region can.
const pathCut wan.Condition = "cut"

// Path describes the network from a region to the node that runs a link.
type Path struct {
	From geo.Region `json:"from"`
	// Condition is clear, full, loss, queue, buffers, unreachable or cut.
	Condition string `json:"condition"`
	// MTU is the largest packet that arrives, if larger ones are dropped silently.
	MTU int `json:"mtu,omitempty"`

	// The remaining fields come from the sending kernel, for the path's busiest connection. They are valid only if Congestion,
	// the name of its congestion control, is set. HostCongestion reports that the sender has link.host_congestion.
	Congestion     string `json:"congestion,omitempty"`
	HostCongestion bool   `json:"host_congestion,omitempty"`
	// RTTSeconds includes the time in queues, and MinRTTSeconds does not.
	RTTSeconds    float64 `json:"rtt_seconds,omitempty"`
	MinRTTSeconds float64 `json:"min_rtt_seconds,omitempty"`
	// Retransmitted is the fraction of recent packets that were sent again.
	Retransmitted float64 `json:"retransmitted"`
}

// DescribePath converts the measurements of the path from a holder of l. It returns nil if the path is not monitored.
func DescribePath(l *Link, from geo.Region, measured wan.Path, now time.Time) *Path {
	if measured.Condition == "" {
		return nil
	}
	p := &Path{
		From: from, Condition: string(measured.Condition), MTU: measured.MTU,
		Congestion: measured.Congestion, HostCongestion: measured.HostCongestion,
		RTTSeconds: measured.RoundTrip.Seconds(), MinRTTSeconds: measured.MinRoundTrip.Seconds(), Retransmitted: measured.Retransmitted,
	}
	seenByRelay := from == l.Origin && !l.Silent(now) && l.OriginAsked.Sub(measured.Answered) > time.Second
	if measured.Condition == wan.Unreachable && seenByRelay {
		p.Condition = string(pathCut)
	}
	return p
}

// DirectPath returns the path from the origin of l, or nil if it is unknown.
func DirectPath(l *Link) *Path {
	if l.From == l.Origin {
		return l.Path
	}
	return l.OriginPath
}

var conditionTexts = map[wan.Condition]string{
	wan.Full:        "saturated",
	wan.Loss:        "limited by packet loss",
	wan.Queue:       "delayed by a long queue",
	wan.Buffers:     "limited by socket buffers",
	wan.Unreachable: "no reply",
	pathCut:         "cut, although other regions get replies",
}

// String returns a text like "round trip 95 ms (80 ms without queueing), 1.0 % retransmitted, bbr, saturated".
func (p *Path) String() string {
	var parts []string
	if p.Congestion != "" {
		parts = append(parts, fmt.Sprintf("round trip %.0f ms (%.0f ms without queueing), %.1f %% retransmitted, %s",
			1000*p.RTTSeconds, 1000*p.MinRTTSeconds, 100*p.Retransmitted, p.Congestion))
	}
	if text := conditionTexts[wan.Condition(p.Condition)]; text != "" {
		parts = append(parts, text)
	}
	if p.MTU > 0 {
		parts = append(parts, fmt.Sprintf("MTU black hole above %d bytes", p.MTU))
	}
	if len(parts) == 0 {
		return "not measured"
	}
	return strings.Join(parts, ", ")
}

// bottleneck returns what the sending kernel identifies as the limit, or "" if no data waits for the network. p may be nil.
func (p *Path) bottleneck() Bottleneck {
	if p == nil {
		return ""
	}
	switch wan.Condition(p.Condition) {
	case wan.Full:
		return HeldByPath
	case wan.Loss:
		return HeldByLoss
	case wan.Queue:
		return HeldByQueue
	case wan.Buffers:
		return HeldByBuffers
	}
	return ""
}

// raiseBuffers allows 64 MiB for each socket, which fills 1 Gbit/s at 200 ms.
const raiseBuffers = "sysctl -w net.ipv4.tcp_rmem='4096 131072 67108864' net.ipv4.tcp_wmem='4096 16384 67108864'"

// diagnose is Diagnose for the bottlenecks that only the sending kernel can identify.
func (p *Path) diagnose(by Bottleneck, to geo.Region) (text, command string) {
	var withBBR string
	switch by {
	case HeldByBuffers:
		return fmt.Sprintf("The socket buffers are too small for a round trip of %.0f ms: raise their limits on the hosts of %s and %s.",
			1000*p.MinRTTSeconds, p.From, to), raiseBuffers
	case HeldByLoss:
		text = fmt.Sprintf("The path from %s loses %.2g %% of its packets, so %s leaves its bandwidth unused",
			p.From, 100*p.Retransmitted, p.Congestion)
		withBBR = "have the network repaired"
	default:
		text = fmt.Sprintf("Packets from %s wait for %.0f ms in a full queue", p.From, 1000*(p.RTTSeconds-p.MinRTTSeconds))
		withBBR = "shorten the router's queue"
	}
	switch {
	case p.Congestion == wan.BBR:
		return fmt.Sprintf("%s: %s.", text, withBBR), ""
	case p.HostCongestion:
		return fmt.Sprintf("%s: to use BBR, remove link.host_congestion in %s, and reload its nodes.", text, p.From), ""
	}
	return fmt.Sprintf("%s: load BBR on the hosts of %s, and check it there with geomq doctor.", text, p.From), "modprobe tcp_bbr"
}

// pathEvidence lists the measurements of a link's paths.
func (l *Link) pathEvidence() (all []string) {
	for _, p := range []*Path{l.Path, l.OriginPath} {
		if p != nil {
			all = append(all, fmt.Sprintf("path from %s: %s", p.From, p))
		}
	}
	return all
}

// workaround describes a fault of the direct path that the link works around, so that it need not cause lag.
func (l *Link) workaround() string {
	direct := DirectPath(l)
	switch {
	case direct == nil:
	case direct.MTU > 0:
		return " Note that " + wan.BlackHoleText(string(l.Origin), string(l.To), direct.MTU) + "."
	case direct.Condition == string(pathCut):
		return fmt.Sprintf(" Its node %s cannot reach %s, although another region can: check the network between the two.", l.Node, l.Origin)
	case l.From != l.Origin && l.NotOrigin != "" && l.State == LinkStreaming:
		return fmt.Sprintf(" It replicates through %s, because %s.", l.From, l.NotOrigin)
	}
	return ""
}

// maxPrioritized limits the logs that a suggested command names.
const maxPrioritized = 10

// logsToPrioritize returns the active logs on the path of l, except the one with the largest backlog. Priority for that log
// would starve the others, whereas their priority hardly delays it. It returns nil if there is no such choice.
func (s *Status) logsToPrioritize(l *Link) (names []string) {
	backlog := map[geo.LogName]uint64{}
	largest := l.Log
	for _, o := range s.Links {
		idle := o.Flow == nil || o.Flow.AppliedRate+o.Flow.WrittenRate < 0.1
		if o.Origin != l.Origin || o.To != l.To || o.Log.Internal() || idle {
			continue
		}
		CountLag(&o, s.findLog(o.Stream, o.Origin), s.findLog(o.Stream, o.To))
		if o.LagBytes == nil {
			return nil
		}
		backlog[o.Log] += *o.LagBytes
		if backlog[o.Log] > backlog[largest] {
			largest = o.Log
		}
	}
	for name := range backlog {
		if name != largest {
			names = append(names, string(name))
		}
	}
	if len(names) > maxPrioritized {
		return nil
	}
	slices.Sort(names)
	return names
}
