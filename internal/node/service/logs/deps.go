package logs

import (
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
)

// This file declares the dependencies that many features have in common.

// Recorder appends events to the region's control log.
type Recorder interface {
	Record(control.Record) (written <-chan struct{})
}

// Settings provides the running configuration, including reloads and membership changes. It is the only source of the
// deployment's regions.
type Settings interface {
	Current() *configs.Config
	// Now also returns a channel that is closed when the configuration changes.
	Now() (*configs.Config, <-chan struct{})
}

// Set holds the logs that are running on a node, including control logs.
type Set interface {
	Logs() []*Log
	// Find returns nil if the log is not running.
	Find(geo.CommitLog) *Log
}

// Readiness reports whether a node's own logs are open.
type Readiness interface {
	// Unready returns an error if any of them is not.
	Unready() error
}
