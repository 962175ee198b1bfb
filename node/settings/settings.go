package settings

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/control"
	"geomq/mirror/scrub"
	"geomq/node/space"
)

// Deps are what a File needs of its node.
type Deps struct {
	Disk *space.Space
	Pace *scrub.Pace // nil: nothing is scrubbed
	Log  *slog.Logger
	// Regions gives a file the regions that there are by order.
	Regions func(*configs.Config) *configs.Config
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
}

// File is what became of a node's configuration file since the node was started.
type File struct {
	Deps

	mu       sync.Mutex      // guards what follows
	file     *configs.Config // by which the node runs
	now      *configs.Config // the same, with the regions that there are by order
	since    time.Time       // since when
	changed  chan struct{}   // closed when now is another one
	refused  string          // why the newest one is not taken
	pending  []string        // fields of it that wait for the next start
	next     *configs.Config // the newest usable file; nil before the first reload
	warnings []string        // what a restart with next would abandon
	undone   string          // what of now the node could not do yet
	agreed   []admin.Setting // of now; nil until somebody asks
}

// New is the file by which a node begins.
func New(deps Deps, file *configs.Config) *File {
	return &File{Deps: deps, file: file, now: deps.Regions(file), since: time.Now(), changed: make(chan struct{})}
}

// GoOn takes over what became of the file while the node ran that this one comes after.
func (f *File) GoOn(before *File) {
	before.mu.Lock()
	defer before.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused, f.pending, f.next = before.refused, before.pending, before.next
}

// Running is the file by which the node runs.
func (f *File) Running() *configs.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.file
}

// Now is Running with the regions that there are by order; the channel is closed when it is another one.
func (f *File) Now() (now *configs.Config, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now, f.changed
}

// Reload has the node go by its file as it is now: cfg, or err where it can't be used. What
// can't change while the node runs counts from its next start on; the log, an event and the status name
// it. An error changes nothing.
func (f *File) Reload(cfg *configs.Config, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.refused = err.Error()
		f.Log.Error("the configuration was read again and can't be used; the node goes on with the one of before", "error", err)
		f.tell("can't use its configuration as it is now, and goes on with the one of before: " + oneLine(f.refused))
		return
	}
	next := taken(f.file, cfg)
	f.Disk.Limit(next.Disk)
	if f.Pace != nil {
		f.Pace.Limit(int64(next.Scrub.Rate))
	}
	changes := strings.Join(f.file.Changes(next), ", ")
	f.file, f.refused, f.pending = next, "", next.Changes(cfg)
	f.next, f.warnings = cfg, nil
	f.now, f.since, f.agreed = f.Regions(next), time.Now(), nil
	close(f.changed)
	f.changed = make(chan struct{})
	text := "has read its configuration again"
	if changes != "" {
		text += ", and goes by it in " + changes
	}
	if pending := strings.Join(f.pending, ", "); pending != "" {
		f.Log.Warn("the configuration was read again; restart the node for what it can't take over while it runs", "taken", changes, "restart_for", pending)
		text += "; it has to be restarted for " + pending
	} else {
		f.Log.Info("the configuration was read again", "taken", changes)
	}
	f.tell(text)
}

func (f *File) tell(text string) {
	node := f.file.Node
	f.Record(control.Record{Kind: control.NodeConfiguration, Key: string(control.NodeConfiguration) + "/" + node, Text: "node " + node + " " + text})
}

// Next returns the configuration that a restart would use, or nil if a restart would change nothing.
func (f *File) Next() *configs.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pending) == 0 {
		return nil
	}
	return f.Regions(f.next)
}

// SetRestartWarnings sets what a restart would abandon. Problems reports it.
func (f *File) SetRestartWarnings(warnings []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.warnings = warnings
}

// Applied takes note of what the node could not do yet of what Now says; nil: it goes by all of it.
func (f *File) Applied(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.undone
	if f.undone = ""; err != nil {
		f.undone = oneLine(err.Error())
	}
	if f.undone != "" && f.undone != before {
		f.Log.Error("the node can't go by all of its configuration yet, trying again", "error", err)
	}
}

// Show is what the node runs by, as far as others have to agree with it.
func (f *File) Show() admin.Configuration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.agreed == nil {
		f.agreed = Agreed(f.now)
	}
	return admin.Configuration{Region: f.now.Region, Node: f.now.Node, AgeSeconds: time.Since(f.since).Seconds(), Settings: slices.Clone(f.agreed)}
}

// Agreed are the settings on which nodes have to agree.
func Agreed(cfg *configs.Config) (all []admin.Setting) {
	for _, s := range cfg.Agreed() {
		all = append(all, admin.Setting{Field: s.Path, Value: s.Value, Regional: s.Regional, Free: s.Free})
	}
	return all
}

// Problems tells of a file that the node does not go by, or not wholly.
func (f *File) Problems(node string) (all []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.refused != "":
		all = append(all, fmt.Sprintf("%s was told to read its configuration again, and goes on with the one of before: %s; mend the file and tell it again, since the node would not start with it",
			node, oneLine(f.refused)))
	case len(f.pending) > 0:
		all = append(all, fmt.Sprintf("%s has to be restarted for what its file says now of %s", node, strings.Join(f.pending, ", ")))
		for _, warning := range f.warnings {
			all = append(all, fmt.Sprintf("restarting %s with its new configuration would abandon %s", node, warning))
		}
	}
	if f.undone != "" {
		all = append(all, fmt.Sprintf("%s can't go by all of its configuration yet, and goes on trying: %s", node, f.undone))
	}
	return all
}

func oneLine(text string) string { return strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(text) }
