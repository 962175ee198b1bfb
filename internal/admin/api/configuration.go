package api

import (
	"time"

	"geomq/geo"
)

// Configuration is the part of a node's active configuration that other nodes must agree with.
type Configuration struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// AgeSeconds is the time since the node loaded it.
	AgeSeconds float64   `json:"age_seconds"`
	Settings   []Setting `json:"settings,omitempty"`
}

// Setting is one field of a Configuration.
type Setting struct {
	// Field is its path, such as logs[ORDERS].topics.
	Field string `json:"field"`
	Value string `json:"value"`
	// Regional means that only nodes of the same region must agree. Free means that a difference may be intentional.
	Regional bool `json:"regional,omitempty"`
	Free     bool `json:"free,omitempty"`
}

// KeptLog has the settings of a log whose change can delete data or remove a topic. A zero limit is unlimited.
type KeptLog struct {
	Topics     []geo.Topic   `json:"topics"`
	MaxAge     time.Duration `json:"max_age,omitempty"`
	MaxBytes   int64         `json:"max_bytes,omitempty"`
	MaxEntries int64         `json:"max_entries,omitempty"`
	Hard       bool          `json:"hard,omitempty"`
	View       bool          `json:"view,omitempty"`
	Copies     int           `json:"copies,omitempty"`
}

// KeptLogs has those settings for each log of a node's region.
type KeptLogs map[geo.LogName]KeptLog

// ShowKeptLogs returns them as they are in the node's own file. The nodes of a region compare them.
type ShowKeptLogs func() KeptLogs
