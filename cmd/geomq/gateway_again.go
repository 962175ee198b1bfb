package main

import (
	"log/slog"
	"strings"

	"geomq/configs"
	"geomq/geo/gateway"
)

// reloadGateway has g go by its file as it is now: next, or err where it can't be used. It
// returns what g runs by then. What can't change while it runs is named in the log and in its
// status.
func reloadGateway(g *gateway.Gateway, cfg, next *configs.Gateway, err error, site gatewaySite, log *slog.Logger) *configs.Gateway {
	var taken configs.Gateway
	var own gateway.Config
	if err == nil {
		taken = *cfg
		taken.Join, taken.Backends, taken.Prefer = next.Join, next.Backends, next.Prefer
		taken.Failback, taken.HomeAfter, taken.DrainRate = next.Failback, next.HomeAfter, next.DrainRate
		own, err = gatewayConfig(&taken, site, log)
	}
	if err != nil {
		log.Error("the configuration can't be read again; the gateway goes on with the one of before", "error", err)
		g.Remark("it was told to read its configuration again, and goes on with the one of before: " + strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(err.Error()))
		return cfg
	}
	changed := strings.Join(cfg.Changes(&taken), ", ")
	if changed != "" {
		g.Follow(own.Directory, own.Terms)
	}
	if pending := strings.Join(taken.Changes(next), ", "); pending != "" {
		log.Warn("the configuration was read again; restart the gateway for what it can't take over while it runs", "taken", changed, "restart_for", pending)
		g.Remark("it has to be restarted for what its file says now of " + pending)
	} else {
		log.Info("the configuration was read again", "taken", changed)
		g.Remark("")
	}
	return &taken
}
