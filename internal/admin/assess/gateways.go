package assess

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// GatewayKey identifies a gateway. A machine with several addresses may poll different nodes from different ones.
func GatewayKey(g api.Gateway) string {
	if g.Loopback() && !net.ParseIP(g.Host).IsLoopback() {
		return g.Address + " " + g.Host
	}
	return g.Address
}

// DedupeGateways keeps the most recent report of each gateway.
func DedupeGateways(gateways []api.Gateway) []api.Gateway {
	if len(gateways) == 0 {
		return nil
	}
	newer := func(a, b api.Gateway) api.Gateway {
		if b.SilentSeconds < a.SilentSeconds {
			return b
		}
		return a
	}
	return dedupe(gateways, GatewayKey, newer, func(a, b api.Gateway) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(GatewayKey(a), GatewayKey(b)))
	})
}

// gatewayProblems reports clusters whose clients can bypass a gateway. A cluster announces its brokers inside the TLS
// connection, where a gateway that passes TLS through cannot remove them. At their next reconnect, clients dial a broker
// directly, and no longer fail over.
func gatewayProblems(s *api.Status) []api.Problem {
	if !slices.ContainsFunc(s.Gateways, func(g api.Gateway) bool { return g.Passthrough }) {
		return nil
	}
	var nodes []string
	var region geo.Region
	for _, c := range s.Configurations {
		clustered := cmp.Or(settingOf(&c, "broker.brokers"), "1") != "1"
		secure := slices.ContainsFunc(s.Certificates, func(cert api.Certificate) bool { return cert.Region == c.Region && cert.Node == c.Node })
		if clustered && secure && settingOf(&c, "broker.no_advertise") != "true" {
			nodes = append(nodes, c.Node)
			region = c.Region
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return []api.Problem{{Kind: api.ProblemConfiguration, Region: region, Text: fmt.Sprintf(
		"clients can leave the gateways that pass TLS through, and then do not fail over, because brokers announce their addresses: "+
			"set broker.no_advertise: true on %s, restart these nodes one at a time, and then restart the applications", api.JoinNames(nodes))}}
}

// settingOf returns the value of a setting, or "" if c does not have it.
func settingOf(c *api.Configuration, field string) string {
	for _, setting := range c.Settings {
		if setting.Field == field {
			return setting.Value
		}
	}
	return ""
}
