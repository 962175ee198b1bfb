package node

import (
	"fmt"
	"slices"

	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
)

// Mapping returns the nats-server configuration with which a plain NATS cluster partitions the named log into queues as
// geomq does. It returns an error if the log does not exist or has only one queue.
func Mapping(cfg *configs.Config, name geo.LogName) (string, error) {
	at := slices.IndexFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == name })
	if at < 0 {
		return "", fmt.Errorf("the configuration has no log %s", name)
	}
	log := cfg.Logs[at]
	if !log.Spread().Several() {
		return "", fmt.Errorf("log %s has one queue and needs no mapping: a stream can subscribe to its topics directly", name)
	}
	key, err := cfg.Gossip.Key.Derived()
	if err != nil {
		return "", err
	}
	return logdef.Snippet(name, cfg.Region, log.Topics, log.Spread(), key)
}
