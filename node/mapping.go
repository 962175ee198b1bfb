package node

import (
	"fmt"
	"slices"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
)

// Mapping is the piece of configuration by which a NATS cluster without geomq spreads
// a log of cfg over its queues as geomq's brokers do. The error says what is wrong with
// the log.
func Mapping(cfg *configs.Config, name geo.LogName) (string, error) {
	at := slices.IndexFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == name })
	if at < 0 {
		return "", fmt.Errorf("the configuration has no log %s", name)
	}
	log := cfg.Logs[at]
	if !log.Spread().Several() {
		return "", fmt.Errorf("log %s has one queue, and needs no mapping: a stream takes its topics as they are", name)
	}
	key, err := cfg.Gossip.Key.Derived()
	if err != nil {
		return "", err
	}
	return broker.Snippet(name, cfg.Region, log.Topics, log.Spread(), key)
}
