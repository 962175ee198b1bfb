package replication

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// overrideSet holds the overrides for the links into this region. They are stored in the region's control log, so all
// its nodes see them, also after a restart.
type overrideSet struct {
	mu        sync.Mutex // guards the fields below
	overrides map[string][]override
	changed   sys.Notifier // notified by put and Retune
}

// override is the payload of a control.LinkPaused record, or one element of a control.LinkSet record, newest first.
type override struct {
	At time.Time `json:"at,omitzero"`
	// Until is the expiry time. Zero means never for settings, and immediately for a pause.
	Until  time.Time `json:"until"`
	Reason string    `json:"reason,omitempty"`
	api.LinkSettings
	key string // record key
}

// overrideKey returns the record key for the overrides of a kind for all logs of an origin, or for one of them.
func overrideKey(kind control.Kind, from geo.Region, log geo.LogName) string {
	return strings.TrimSuffix(string(kind)+"/"+string(from)+"/"+string(log), "/")
}

// Apply applies a link record from this region's control log.
func (tn *Tuning) Apply(r control.Record) {
	var overrides []override
	payload := string(r.Payload)
	if r.Kind == control.LinkPaused {
		payload = "[" + payload + "]"
	}
	if err := json.Unmarshal([]byte(payload), &overrides); err != nil {
		tn.Log.Warn("ignored an invalid link override", "key", r.Key, "error", err)
		return
	}
	for i := range overrides {
		overrides[i].key = r.Key
	}
	if r.Kind == control.LinkPaused && overrides[0].Until.IsZero() {
		overrides = nil // a resume
	}
	tn.overrides.put(r.Key, overrides)
	tn.UpdateLimits()
}

func (s *overrideSet) put(key string, overrides []override) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overrides == nil {
		s.overrides = map[string][]override{}
	}
	s.overrides[key] = overrides
	s.changed.Notify()
}

// Retune makes the links pick up a changed configuration.
func (tn *Tuning) Retune() { tn.overrides.changed.Notify() }

// at returns the unexpired overrides of a record.
func (s *overrideSet) at(key string) []override {
	s.mu.Lock()
	defer s.mu.Unlock()
	return effective(s.overrides[key])
}

// under returns the unexpired overrides of a kind for one log of an origin, or for any of its logs if log is empty.
func (s *overrideSet) under(kind control.Kind, from geo.Region, log geo.LogName) (all []override) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := overrideKey(kind, from, log)
	for _, at := range slices.Sorted(maps.Keys(s.overrides)) {
		if at == key || strings.HasPrefix(at, key+"/") {
			all = append(all, effective(s.overrides[at])...)
		}
	}
	return all
}

// effective returns the overrides that have not expired.
func effective(overrides []override) []override {
	return slices.DeleteFunc(slices.Clone(overrides), func(o override) bool { return !o.Until.IsZero() && !o.Until.After(time.Now()) })
}

// about returns the overrides of a kind for a log, followed by those for all logs of its origin, and a channel that is
// closed when they change. Control logs have none, because they carry the overrides for the others.
func (s *overrideSet) about(log *logs.Log, kind control.Kind) (overrides []override, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.overrides) == 0 || log.ID.Control() || log.IsOwn() {
		return nil, s.changed.Receive()
	}
	return slices.Concat(s.overrides[overrideKey(kind, log.ID.Origin, log.ID.Log)], s.overrides[overrideKey(kind, log.ID.Origin, "")]), s.changed.Receive()
}

// affectedLogs returns the logs that an operation applies to.
func (tn *Tuning) affectedLogs(from, to geo.Region, log geo.LogName) (named []geo.LogName, err error) {
	if err := tn.Role.CheckLeader(); err != nil {
		return nil, err
	}
	for _, l := range tn.Settings.Current().Logs {
		if (log == "" || log == l.Name) && slices.Contains(l.Regions, from) && slices.Contains(l.Regions, to) {
			named = append(named, l.Name)
		}
	}
	if len(named) == 0 {
		return nil, fmt.Errorf("%w: %s replicates %s from %s; see geomq link ls", api.ErrNotFound, to, strings.TrimSpace("no log "+string(log)), from)
	}
	return named, nil
}

// announce writes the new overrides, by record key, to the control log for all nodes of the region. what describes
// their effect.
func (tn *Tuning) announce(ctx context.Context, kind control.Kind, after map[string][]override, what, reason string, s lifecycle.Steps) error {
	return s.Do(ctx, "notify all nodes of "+string(tn.Config.Region), 0, what, func(ctx context.Context, _ func(uint64)) error {
		for _, key := range slices.Sorted(maps.Keys(after)) {
			var payload any = after[key]
			if kind == control.LinkPaused {
				payload = slices.Concat(after[key], []override{{At: time.Now().UTC().Truncate(time.Second)}})[0]
			}
			text, err := json.Marshal(payload)
			if err != nil {
				return err
			}
			r := control.Record{Kind: kind, Key: key, Text: lifecycle.WithReason(what, reason), Payload: control.Payload(text)}
			select {
			case <-tn.Events.Record(r):
				tn.Apply(r)
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		return nil
	})
}

// redoCommands returns the commands that restore removed overrides, oldest first.
func redoCommands(gone []override, to geo.Region) (commands []string) {
	for _, o := range slices.Backward(gone) {
		kind, about, _ := strings.Cut(o.key, "/")
		from, log, _ := strings.Cut(about, "/")
		command := "geomq link set "
		if kind == string(control.LinkPaused) {
			command = "geomq link pause "
		}
		command += path(geo.Region(from), to, geo.LogName(log))
		if set := o.values(); len(set) > 0 {
			command += " " + listed(set, "--")
		}
		if !o.Until.IsZero() {
			command += " --until " + o.Until.Format(time.RFC3339)
		}
		if o.Reason != "" {
			command += " --reason '" + strings.ReplaceAll(o.Reason, "'", `'\''`) + "'"
		}
		commands = append(commands, command)
	}
	return commands
}

// path formats a link selector in command-line syntax.
func path(from, to geo.Region, log geo.LogName) string {
	text := fmt.Sprintf("%s:%s", from, to)
	if log != "" {
		text += " --log " + string(log)
	}
	return text
}

func joined(logs []geo.LogName) string {
	var names []string
	for _, log := range logs {
		names = append(names, string(log))
	}
	return strings.Join(names, ", ")
}
