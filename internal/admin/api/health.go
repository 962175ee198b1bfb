package api

import (
	"fmt"
	"time"

	"geomq/geo"
)

// Opening is the progress of an origin's log recovery after a start. Percent and RemainingSeconds are based on offsets,
// so deletions and the gaps between epochs distort them.
type Opening struct {
	// State is one word: asking, pulling, waiting or skipping.
	State string `json:"state"`
	// Text describes the current step and what it is waiting for. It begins with the log's name.
	Text  string    `json:"text"`
	Since time.Time `json:"since,omitzero"`
	// Silent lists the regions that have not responded yet. Until is when the log opens without them, or zero if it
	// waits indefinitely.
	Silent []geo.Region `json:"silent,omitempty"`
	Until  time.Time    `json:"until,omitzero"`
	// Pulled of Through offsets have been recovered from From, a holder that is ahead.
	From    geo.Region `json:"from,omitempty"`
	Pulled  geo.Offset `json:"pulled,omitempty"`
	Through geo.Offset `json:"through,omitempty"`
	// Percent is the share of the missing offsets that has been fetched. It is nil unless entries are being fetched.
	Percent *int `json:"percent,omitempty"`
	// RemainingSeconds estimates the rest of the fetch from its average rate. It is nil until a rate has been measured.
	RemainingSeconds *float64 `json:"remaining_seconds,omitempty"`
	// LimitedPath is FROM:TO if an operator's rate limit for that path delays the fetch.
	LimitedPath string `json:"limited_path,omitempty"`
}

// Progress returns a text like "42 % fetched, about 3 min remaining", or "" unless entries are being fetched.
func (o *Opening) Progress() string {
	if o.Percent == nil {
		return ""
	}
	text := fmt.Sprintf("%d %% fetched", *o.Percent)
	if o.RemainingSeconds != nil {
		text += fmt.Sprintf(", about %s remaining", FormatAge(time.Duration(*o.RemainingSeconds*float64(time.Second))))
	}
	if o.LimitedPath != "" {
		text += "; a rate limit delays it: to lift that, run geomq link unset " + o.LimitedPath
	}
	return text
}

// Scrub has the results of background verification of sealed blocks since the node started.
type Scrub struct {
	Blocks uint64 `json:"blocks"`
	// Failures counts blocks that did not match their seal. Repaired counts those that were fetched again.
	Failures uint64 `json:"failures"`
	Repaired uint64 `json:"repaired"`
	// Round is when the last full pass ended.
	Round time.Time `json:"round,omitzero"`
	// Scrubbed lists, in ascending order, the blocks that were found intact since the node started.
	Scrubbed []ScrubbedBlocks `json:"scrubbed,omitzero"`
}

// ScrubbedBlocks is a range of blocks that were each last scrubbed between Since and Until.
type ScrubbedBlocks struct {
	First geo.Block `json:"first_block"`
	Last  geo.Block `json:"last_block"`
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// LedgerCount says how many entries of a log are in one region's ledger.
type LedgerCount struct {
	Entries uint64 `json:"entries"`
	// Open counts the entries that have not been republished.
	Open uint64 `json:"open"`
	// Nodes are the nodes whose ledgers were counted, in a master-and-slave region, where each node has its own.
	// It is empty where the region's nodes share one ledger.
	Nodes []string `json:"nodes,omitempty"`
}

// LinkHolder is one region that a link may pull from.
type LinkHolder struct {
	Region geo.Region `json:"region"`
	// Last is its last offset when probed at Asked, or zero if it did not respond.
	Last  geo.Offset `json:"last"`
	Asked time.Time  `json:"asked,omitzero"`
	// RTTSeconds is the probe's round-trip time, or nil if unknown.
	RTTSeconds *float64 `json:"rtt_seconds,omitempty"`
	// Problem is why the link avoids this holder. Avoided is until when.
	Problem string    `json:"problem,omitempty"`
	Avoided time.Time `json:"avoided,omitzero"`
}

// DiskState is the state of a node's disk.
type DiskState string

const (
	// DiskOK has enough free space.
	DiskOK DiskState = "ok"
	// DiskLow has so little free space that replication to the node has stopped.
	DiskLow DiskState = "low"
	// DiskFull has so little free space that producers are also rejected.
	DiskFull DiskState = "full"
	// DiskFailing means that the broker rejects writes after an I/O error.
	DiskFailing DiskState = "failing"
	// DiskStalled means that writes block without an error.
	DiskStalled DiskState = "stalled"
)

// Disk is the file system of a node's data directory.
type Disk struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	State  DiskState  `json:"state"`
	Free   uint64     `json:"free_bytes"`
	Total  uint64     `json:"total_bytes"`
	// MaxStore means that Free and Total are those of broker.max_store, which is scarcer than the disk.
	MaxStore bool `json:"max_store,omitempty"`
	// StopReplicas and FenceOrigins are the configured thresholds in percent.
	StopReplicas int       `json:"stop_replicas"`
	FenceOrigins int       `json:"fence_origins"`
	Since        time.Time `json:"since,omitzero"`
	// Problem is why the broker rejects writes, if it does.
	Problem string `json:"problem,omitempty"`
	// Directory is the data directory.
	Directory string `json:"directory,omitempty"`
}

// Ratio returns the free fraction of the disk, from 0 to 1. ok is false if it is unknown.
func (d Disk) Ratio() (ratio float64, ok bool) {
	if d.Total == 0 {
		return 0, false
	}
	return float64(d.Free) / float64(d.Total), true
}
