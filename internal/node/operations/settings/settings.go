package settings

import (
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/scrub"
	"geomq/internal/sys"
)

// Deps are the dependencies of a File.
type Deps struct {
	Disk         *diskspace.Monitor
	ScrubLimiter *scrub.RateLimiter // nil if scrubbing is off
	Log          *slog.Logger
	Membership   Membership
	Events       logs.Recorder
}

// Membership applies the recorded region additions and removals to a configuration.
type Membership interface {
	With(*configs.Config) *configs.Config
}

// File tracks a node's configuration file across reloads.
type File struct {
	Deps

	mu       sync.Mutex      // guards the fields below
	file     *configs.Config // the running configuration
	now      *configs.Config // file with membership changes, and the settings of peers that keep more data
	peers    peerFiles       // set by an Agreement
	holds    []hold          // the settings that now takes from peers
	reloads  uint64          // the number of reloads that have confirmed the file
	since    time.Time       // time of the last change of the file or the membership
	changed  sys.Notifier    // notified when now changes
	refused  string          // why the last reload was rejected
	pending  []string        // changed fields that need a restart
	next     *configs.Config // the newest usable file; nil before the first reload
	warnings []string        // what a restart with next would abandon
	applied  *configs.Config // the last value of now that the node has tried to apply
	applyErr string          // why a part of now is not applied yet
	agreed   []api.Setting   // derived from file; computed on demand
}

// New returns a File with the node's initial configuration.
func New(deps Deps, file *configs.Config) *File {
	now := deps.Membership.With(file)
	return &File{Deps: deps, file: file, now: now, applied: now, since: time.Now()}
}

// Inherit takes over the reload state from before an in-process restart.
func (f *File) Inherit(before *File) {
	before.mu.Lock()
	defer before.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused = before.refused
	f.pending = before.pending
	f.next = before.next
}

// Running returns the running configuration.
func (f *File) Running() *configs.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.file
}

// Now returns Running with membership changes and the settings that other nodes hold back, and a channel that is closed when it changes.
func (f *File) Now() (now *configs.Config, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now, f.changed.Receive()
}

// Current returns the same configuration as Now.
func (f *File) Current() *configs.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

// Reload applies cfg, or reports err and changes nothing. Fields that need a restart are named in the log, an event and
// the status. The reload also confirms the file, so that the settings of stopped nodes no longer count.
func (f *File) Reload(cfg *configs.Config, err error) { f.reload(cfg, err, true) }

// Refresh is like Reload, for a change that the node has noticed by itself. That may be a renewed certificate, so it confirms
// the file only if a setting that can delete data has changed.
func (f *File) Refresh(cfg *configs.Config, err error) { f.reload(cfg, err, false) }

func (f *File) reload(cfg *configs.Config, err error, requested bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.refused = err.Error()
		f.Log.Error("the reloaded configuration is invalid; the node keeps the previous one", "error", err)
		f.event("rejected its reloaded configuration, and keeps the previous one: " + oneLine(f.refused))
		return
	}
	next := reloadable(f.withRegionsOf(cfg), cfg)
	f.Disk.Limit(next.Disk)
	if f.ScrubLimiter != nil {
		f.ScrubLimiter.Limit(int64(next.Scrub.Rate))
	}
	changes := strings.Join(f.file.Changes(next), ", ")
	if requested || !reflect.DeepEqual(keptLogs(f.file), keptLogs(next)) {
		f.reloads++
	}
	f.file = next
	f.refused = ""
	f.pending = next.Changes(cfg)
	f.next = cfg
	f.warnings = nil
	f.publish()
	text := "reloaded its configuration"
	if changes != "" {
		text += ", and applied " + changes
	}
	if pending := strings.Join(f.pending, ", "); pending != "" {
		f.Log.Warn("reloaded the configuration; some changes need a restart", "taken", changes, "restart_for", pending)
		text += "; it must be restarted for " + pending
	} else {
		f.Log.Info("reloaded the configuration", "taken", changes)
	}
	f.event(text)
}

// withRegionsOf returns the running file with the regions of cfg, if the membership changes in force lead to the same
// regions from both. That is the case when an operator updates the file after adding or removing a region.
func (f *File) withRegionsOf(cfg *configs.Config) *configs.Config {
	if sameRegions(cfg, f.file) || !sameRegions(f.Membership.With(cfg), f.now) {
		return f.file
	}
	return f.file.WithRegions(cfg.Regions, func(geo.LogName, geo.Region) bool { return false })
}

// sameRegions reports whether two configurations have the same regions, in any order.
func sameRegions(a, b *configs.Config) bool {
	return slices.Equal(slices.Sorted(slices.Values(a.Regions)), slices.Sorted(slices.Values(b.Regions)))
}

// ApplyMembership updates the configuration after other membership changes were put in force.
func (f *File) ApplyMembership() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.publish()
}

// publish derives now from file, and notifies the watchers. mu must be held.
func (f *File) publish() {
	f.now, f.holds = f.peers.apply(f.Membership.With(f.file))
	f.since = time.Now()
	f.agreed = nil
	f.changed.Notify()
}

// startWith is like setPeers, for a node that has not used its configuration yet.
func (f *File) startWith(peers peerFiles) {
	f.Applied(f.setPeers(peers), nil)
}

// setPeers applies the settings of the region's other nodes, and returns the resulting configuration.
func (f *File) setPeers(peers peerFiles) *configs.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	if peers.equal(f.peers) {
		return f.now
	}
	f.peers = peers
	now, holds := peers.apply(f.Membership.With(f.file))
	f.holds = holds
	if !reflect.DeepEqual(now.Logs, f.now.Logs) {
		f.now = now
		f.changed.Notify()
	}
	return f.now
}

// differences returns the settings that other nodes hold back, and the logs that only they have.
func (f *File) differences() ([]hold, map[geo.LogName]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.peers) == 0 {
		return nil, nil
	}
	return f.holds, f.peers.omissions(f.now)
}

// NodesWithMoreLogs returns the region's nodes whose last known files have all logs of this one, and others.
func (f *File) NodesWithMoreLogs() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.peers.withMoreLogs(f.now)
}

func (f *File) reloadCount() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reloads
}

// KeptLogs implements api.ShowKeptLogs.
func (f *File) KeptLogs() api.KeptLogs { return keptLogs(f.Membership.With(f.Running())) }

func (f *File) event(text string) {
	node := f.file.Node
	f.Events.Record(control.Record{Kind: control.NodeConfiguration, Key: string(control.NodeConfiguration) + "/" + node, Text: "node " + node + " " + text})
}

// Next returns the configuration that a restart would use, or nil if a restart would change nothing.
func (f *File) Next() *configs.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pending) == 0 {
		return nil
	}
	return f.Membership.With(f.next)
}

// SetRestartWarnings sets what a restart would abandon. Problems reports it.
func (f *File) SetRestartWarnings(warnings []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.warnings = warnings
}

// InEffect reports whether the node has applied the current configuration. Problems reports any part that has failed.
func (f *File) InEffect() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applied == f.now
}

// Applied records the result of applying cfg, a result of Now. A nil err means that all of it is in effect.
func (f *File) Applied(cfg *configs.Config, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.applied = cfg
	before := f.applyErr
	f.applyErr = ""
	if err != nil {
		f.applyErr = oneLine(err.Error())
	}
	if f.applyErr != "" && f.applyErr != before {
		f.Log.Error("could not apply all of the configuration, retrying", "error", err)
	}
}

// Show returns the running settings on which nodes must agree.
func (f *File) Show() api.Configuration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.agreed == nil {
		f.agreed = Agreed(f.Membership.With(f.file))
	}
	return api.Configuration{Region: f.now.Region, Node: f.now.Node, AgeSeconds: time.Since(f.since).Seconds(), Settings: slices.Clone(f.agreed)}
}

// Agreed returns the settings on which nodes must agree.
func Agreed(cfg *configs.Config) (all []api.Setting) {
	for _, s := range cfg.SharedSettings() {
		all = append(all, api.Setting{Field: s.Path, Value: s.Value, Regional: s.Regional, Free: s.Free})
	}
	return all
}

// Problems reports a configuration that is not fully in effect.
func (f *File) Problems(node string) (all []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.refused != "":
		all = append(all, fmt.Sprintf("%s rejected its reloaded configuration, and keeps the previous one: %s; fix the file and reload again, because the node would not start with it",
			node, oneLine(f.refused)))
	case len(f.pending) > 0:
		all = append(all, fmt.Sprintf("%s must be restarted to apply the changes to %s", node, strings.Join(f.pending, ", ")))
		for _, warning := range f.warnings {
			all = append(all, fmt.Sprintf("restarting %s with its new configuration would abandon %s", node, warning))
		}
	}
	if f.applyErr != "" {
		all = append(all, fmt.Sprintf("%s could not apply all of its configuration, and keeps trying: %s", node, f.applyErr))
	}
	return all
}

func oneLine(text string) string { return strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(text) }
