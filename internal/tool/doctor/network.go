package doctor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"geomq/broker"
	"geomq/broker/access"
	"geomq/geo"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/replication/natslink"
	"geomq/internal/node/service/peers"
)

// assessBBR evaluates link.host_congestion and the result of wan.CheckBBR.
func assessBBR(hostCongestion bool, err error) Finding {
	const effect = ", so packet loss between regions slows replication severely: "
	switch {
	case hostCongestion:
		return Finding{"network", OK, "links keep the host's congestion control, as link.host_congestion requests"}
	case err == nil:
		return Finding{"network", OK, "links can use BBR"}
	case errors.Is(err, syscall.ENOENT):
		return Finding{"network", Notice, "BBR is not loaded" + effect + "run modprobe tcp_bbr on the host, and list it in /etc/modules-load.d"}
	case errors.Is(err, syscall.EPERM):
		return Finding{"network", Notice, "BBR is restricted" + effect + "add bbr to the host's net.ipv4.tcp_allowed_congestion_control"}
	}
	return Finding{"network", Untried, "links cannot select BBR on this system: " + err.Error()}
}

// probeMTU returns the findings of a test of the path MTU to a broker. region is empty if it is unknown.
func probeMTU(ctx context.Context, prober *peers.Prober, name string, region geo.Region, address string) []Finding {
	address = cmp.Or(prober.Via[region], address)
	if address == "" {
		return nil
	}
	dialer := natslink.Dialer{
		Name: prober.Own.Node, User: access.Link, Password: func() string { return broker.LinkPassword(prober.Secret) }, TLS: prober.TLS,
	}
	if prober.TLS != nil && strings.HasPrefix(prober.Own.Admin, "http://") { // TLS is optional
		dialer.Plaintext = func(string, error) {}
	}
	mtu, _ := dialer.ProbeMTU(ctx, region, address) // the other probes report an unreachable broker
	if mtu == 0 {
		return nil
	}
	return []Finding{{"others", Problem, wan.BlackHoleText("this node", name, mtu)}}
}

// receiverOf returns a node of another region that currently receives the heartbeats of a region, or "".
func receiverOf(st *api.Status, region geo.Region) string {
	const maxAge = 10 * time.Second // the status has waited for the nodes that do not respond
	i := slices.IndexFunc(st.Links, func(l api.Link) bool {
		return l.From == region && l.State == api.LinkStreaming && st.At.Sub(l.LastHeartbeat) < maxAge
	})
	if i < 0 {
		return ""
	}
	return string(st.Links[i].To) + "/" + st.Links[i].Node
}
