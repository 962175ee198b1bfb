// Package topology refuses to start a node whose configuration has changed in a way that would lose data or a quorum.
//
// A node calls [Check] before it changes any file, and [Save] once its broker runs and after each reload. Save writes the file "topology". If that is
// missing or corrupt, as in the directories of earlier releases, Check infers the previous settings from other files. A
// directory without logs or streams accepts any configuration.
package topology

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"geomq/broker/server/datadir"
	"geomq/broker/upgrade"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

// ErrUnsafe means that a data directory cannot be used with a configuration.
var ErrUnsafe = errors.New("unsafe change of the configuration")

// kind is the topology of a region.
type kind string

const (
	single      kind = "single"
	masterSlave kind = "master-slave"
	cluster     kind = "cluster"
)

var kindNames = map[kind]string{single: "a single broker", masterSlave: "a master or slave", cluster: "a broker of a cluster"}

// formatSuffix follows the stored kind. Releases up to 0.5.0 refuse an unknown kind. They would otherwise find no logs in a
// converted directory, and begin them again at offset 1.
const formatSuffix = ", format 6"

// record has the settings with which a node has run.
type record struct {
	Kind    kind                         `json:"kind"`
	Node    string                       `json:"node"`
	Brokers int                          `json:"brokers"`
	Modes   map[geo.LogName]configs.Mode `json:"modes,omitempty"`
	// DeadLetters has the retention of the dead-letter logs that the configuration lists.
	DeadLetters map[geo.LogName]configs.Retention `json:"dead_letters,omitempty"`
}

func recordOf(cfg *configs.Config) record {
	r := record{
		Kind: single, Node: cfg.Node, Brokers: cfg.Broker.Brokers,
		Modes: map[geo.LogName]configs.Mode{}, DeadLetters: map[geo.LogName]configs.Retention{},
	}
	switch {
	case cfg.Broker.Clustered():
		r.Kind = cluster
	case cfg.Broker.Elects():
		r.Kind = masterSlave
	}
	for _, log := range localLogs(cfg) {
		r.Modes[log.Name] = log.Mode
		if _, is := log.Name.CutDeadLetter(); is {
			r.DeadLetters[log.Name] = log.Retention
		}
	}
	return r
}

func localLogs(cfg *configs.Config) []configs.Log {
	return slices.DeleteFunc(slices.Clone(cfg.Logs), func(l configs.Log) bool { return !slices.Contains(l.Regions, cfg.Region) })
}

func path(cfg *configs.Config) string { return filepath.Join(cfg.Data, "topology") }

// Save records cfg in its data directory.
func Save(cfg *configs.Config) error {
	r := recordOf(cfg)
	r.Kind += formatSuffix
	body, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if stored, err := checkpoint.Load(path(cfg)); err == nil && bytes.Equal(stored, body) {
		return nil
	}
	if err := checkpoint.Save(path(cfg), body); err != nil {
		return fmt.Errorf("record the node's topology: %w", err)
	}
	return nil
}

// load returns the previous settings. Those that are unknown are taken from cfg.
func load(cfg *configs.Config) (r record, err error) {
	body, err := checkpoint.Load(path(cfg))
	if err != nil && !sys.IsMissingOrCorrupt(err) {
		return r, err
	}
	if err != nil || json.Unmarshal(body, &r) != nil {
		r = infer(cfg)
	}
	return r, nil
}

// Check returns an error that wraps ErrUnsafe if cfg must not be applied to its data directory. It changes no file.
func Check(cfg *configs.Config) error {
	if !upgrade.InEngine(cfg.Data) && !datadir.HasStreams(cfg.Data) {
		return nil
	}
	before, err := load(cfg)
	if err != nil {
		return fmt.Errorf("read the node's topology: %w", err)
	}
	before.Kind = kind(strings.TrimSuffix(string(before.Kind), formatSuffix))
	if reason := before.refusal(cfg); reason != "" {
		return fmt.Errorf("%w of %s, so %s was left untouched: %s", ErrUnsafe, cfg.Node, cfg.Data, reason)
	}
	return nil
}

// refusal returns why the node cannot change from r to cfg, or "".
func (r record) refusal(cfg *configs.Config) string {
	const restore = "undo the change, and convert the region by backup and restore: see docs/operating.md, growing to a cluster"
	next := recordOf(cfg)
	if r.Kind != next.Kind {
		return fmt.Sprintf("it has the data of %s, and would lose data as %s (broker.brokers, broker.nodes); %s", kindNames[r.Kind], kindNames[next.Kind], restore)
	}
	for _, log := range localLogs(cfg) {
		dead := log.Name.DeadLetterLog()
		retention, wasListed := r.DeadLetters[dead]
		if _, listed := next.DeadLetters[dead]; wasListed && !listed && keepsLess(log.Retention, retention) {
			return fmt.Sprintf("%s is no longer in logs, so the shorter retention of %s would delete dead letters; list it again, and to remove it, first restart with that retention", dead, log.Name)
		}
	}
	if r.Kind != cluster {
		return ""
	}
	if r.Node != next.Node {
		return fmt.Sprintf("its cluster knows it as %s, and would delete its streams under another name; restore the name, or add a broker and see docs/operating.md, removing a broker", r.Node)
	}
	// While a broker is being added, the others have more members than brokers too. Their number has not been lowered.
	if members := datadir.MetaMembers(cfg.Data); next.Brokers < r.Brokers && next.Brokers < members {
		return fmt.Sprintf("broker.brokers was lowered to %d, but %d brokers still count for the cluster's quorum; start it with %[2]d, and see docs/operating.md, removing a broker", next.Brokers, members)
	}
	for _, log := range localLogs(cfg) {
		if mode := r.Modes[log.Name]; mode != "" && mode != configs.ModeSingle && mode != log.Mode {
			return fmt.Sprintf("the copies of %s are placed for mode %s, and cannot be converted to %s in place; %s", log.Name, mode, log.Mode, restore)
		}
	}
	return ""
}

// keepsLess reports whether any limit of a is lower than that of b.
func keepsLess(a, b configs.Retention) bool {
	return lower(a.MaxAge, b.MaxAge) || lower(a.MaxBytes, b.MaxBytes) || lower(a.MaxEntries, b.MaxEntries) || (a.Hard && !b.Hard)
}

// lower compares two limits, for which 0 means none.
func lower[T ~int64 | ~uint64 | ~int](a, b T) bool { return a > 0 && (b == 0 || a < b) }
