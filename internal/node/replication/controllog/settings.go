package controllog

import (
	"time"

	"geomq/configs"
	"geomq/geo"
)

// maxEntries limits the records in a control log, in addition to Retention.
const maxEntries = 100_000

// Settings returns the log configuration of a region's control log. The log is always fenced, so clients cannot publish
// to its topic.
func Settings(cfg *configs.Config, region geo.Region) configs.Log {
	mode := configs.ModeSingle
	if cfg.Broker.Clustered() {
		mode = configs.ModeSync
	}
	return configs.Log{
		Name: geo.ControlLog(region).Log, Topics: []geo.Topic{geo.Topic("geomq.control." + string(region) + ".none")},
		Regions: cfg.Sites(), Mode: mode, Flush: configs.FlushSync,
		Retention:    configs.Retention{MaxAge: Retention, MaxEntries: maxEntries},
		DedupeWindow: time.Second,
	}
}
