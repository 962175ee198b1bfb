package settings

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
)

const (
	// compareInterval is the time between two queries of the other nodes, and compareTimeout limits one.
	compareInterval = 2 * time.Second
	compareTimeout  = 2 * time.Second
	// comparisonLifetime is how long a comparison is valid. A node that was frozen must not act on an old one.
	comparisonLifetime = 10 * time.Second
	// joinTimeout is how long a starting node may need to find the others. A reload does not replace their answers before then.
	joinTimeout = 15 * time.Second
	// unansweredAfter is how long a running node may fail to answer before that is a problem.
	unansweredAfter = 2 * time.Minute
	// maxFieldsShown limits the fields that one problem names.
	maxFieldsShown = 5
)

// Agreement compares a node's file with those of the region's other nodes, so that no single file deletes data. It is safe for
// concurrent use.
type Agreement struct {
	file  *File
	peers *peers.Peers
	start *configs.Config // for the fields that no reload changes

	last       atomic.Pointer[comparison] // nil unless the last round was complete
	unanswered atomic.Pointer[failure]    // nil if all running nodes have answered in the last round

	// Owned by Run.
	known, saved peerFiles
	runSince     time.Time
	heard        bool   // another node has answered, or an operator has reloaded this one
	reloads      uint64 // the reloads of file that a complete round has followed
}

// comparison says that a configuration included the settings of all running nodes at some time.
type comparison struct {
	now      *configs.Config
	disputed map[geo.LogName]bool // see peerFiles.disputed
	at       time.Time
}

type failure struct {
	err   error
	since time.Time
}

// NewAgreement returns an Agreement, and applies the other nodes' last known settings to file.
func NewAgreement(file *File, others *peers.Peers) *Agreement {
	a := &Agreement{file: file, peers: others, start: file.Running()}
	if a.alone() {
		return a
	}
	// Without these settings, the node only depends on the answers of the others.
	if body, err := checkpoint.Load(a.path()); err == nil && json.Unmarshal(body, &a.saved) == nil {
		a.known = a.saved
	}
	file.startWith(a.known)
	return a
}

func (a *Agreement) path() string { return filepath.Join(a.start.Data, "peer-settings") }
func (a *Agreement) alone() bool  { return !a.start.Broker.Clustered() && !a.start.Broker.Elects() }

// MayDelete reports whether the running settings of a log reflect the files of all running nodes. Call it before reading those settings.
func (a *Agreement) MayDelete(log geo.LogName) bool {
	if a.alone() {
		return true
	}
	last := a.last.Load()
	if last == nil || last.now != a.file.Current() || time.Since(last.at) > comparisonLifetime {
		return false
	}
	return !last.disputed[log]
}

// Run compares the files until ctx is cancelled.
func (a *Agreement) Run(ctx context.Context) {
	if a.alone() {
		return
	}
	a.runSince = time.Now()
	for ctx.Err() == nil {
		_, reconfigured := a.file.Now()
		membersChanged := a.peers.Gossip.Changed()
		a.compare(ctx)
		sys.Task{Name: "save the settings of the region's other nodes"}.Report(ctx, a.save())
		select {
		case <-reconfigured:
		case <-membersChanged:
		case <-time.After(sys.UntilTick(compareInterval)):
		case <-ctx.Done():
		}
	}
}

// compare runs one round.
func (a *Agreement) compare(ctx context.Context) {
	began := time.Now()
	reloads := a.file.reloadCount()
	answers, err := a.askAll(ctx)
	a.noteFailure(err)
	reloaded := reloads != a.reloads
	confirmed := reloaded && time.Since(a.runSince) > joinTimeout
	a.heard = a.heard || len(answers) > 0 || confirmed
	// Gossip can lag behind the cluster's routes. Without a majority, this node may be the one that was cut off.
	hasQuorum := !a.start.Broker.Clustered() || len(answers)+1 > a.start.Broker.Brokers/2
	complete := err == nil && a.heard && hasQuorum

	// A node's failure must not delete data, so its settings count until it is back or an operator reloads this node.
	files := peerFiles{}
	if !complete || !reloaded {
		maps.Copy(files, a.known)
	}
	maps.Copy(files, answers)
	a.known = files
	now := a.file.setPeers(files)
	if !complete {
		a.last.Store(nil)
		return
	}
	a.reloads = reloads
	applying, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	if sys.Poll(applying, 10*time.Millisecond, a.file.InEffect) {
		a.last.Store(&comparison{now: now, disputed: files.disputed(now), at: began})
	}
}

// running returns the region's other nodes that hold its logs, and that gossip believes alive.
func (a *Agreement) running() []gossip.Node {
	return slices.DeleteFunc(a.peers.Of(a.start.Region), func(n gossip.Node) bool {
		isWitness := a.start.Broker.Elects() && !slices.Contains(a.start.Broker.Nodes, n.Name)
		return n.Name == a.start.Node || isWitness
	})
}

// askAll returns the settings of the running nodes that answer, and the errors of the others.
func (a *Agreement) askAll(ctx context.Context) (peerFiles, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	nodes := a.running()
	kept := make([]api.KeptLogs, len(nodes))
	errs := make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { kept[i], errs[i] = a.ask(ctx, node) })
	}
	asking.Wait()
	answers := peerFiles{}
	for i, node := range nodes {
		if errs[i] == nil {
			answers[node.Name] = kept[i]
		}
	}
	return answers, errors.Join(errs...)
}

func (a *Agreement) ask(ctx context.Context, node gossip.Node) (kept api.KeptLogs, err error) {
	client, err := a.peers.Client(node)
	if err == nil {
		defer client.Close()
		kept, err = client.KeptLogs(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", node.Name, err)
	}
	return kept, nil
}

func (a *Agreement) noteFailure(err error) {
	if err == nil {
		a.unanswered.Store(nil)
		return
	}
	since := time.Now()
	if before := a.unanswered.Load(); before != nil {
		since = before.since
	}
	a.unanswered.Store(&failure{err: err, since: since})
}

// save writes the other nodes' settings if they have changed.
func (a *Agreement) save() error {
	if a.known.equal(a.saved) {
		return nil
	}
	body, err := json.Marshal(a.known)
	if err != nil {
		return err
	}
	if err := checkpoint.Save(a.path(), body); err != nil {
		return err
	}
	a.saved = a.known
	return nil
}

// Problems reports the settings of this node's file that are not in effect, which is critical, and nodes that do not answer.
func (a *Agreement) Problems() (all []api.Problem) {
	region, self := a.start.Region, a.start.Node
	add := func(critical bool, text string) {
		all = append(all, api.Problem{Kind: api.ProblemConfiguration, Grave: critical, Region: region, Node: self, Text: text})
	}
	fields := map[string][]string{}
	holds, omitted := a.file.differences()
	for _, h := range holds {
		fields[h.node] = append(fields[h.node], h.field)
	}
	for _, node := range slices.Sorted(maps.Keys(fields)) {
		add(true, fmt.Sprintf("the file of %s/%s keeps less data than that of %s, so its %s is not in effect: %s", region, self, node, listFields(fields[node]), a.remedy(node)))
	}
	if names := slices.Sorted(maps.Keys(omitted)); len(names) > 0 {
		node := omitted[names[0]]
		add(true, fmt.Sprintf("the file of %s/%s keeps less data than that of %s, because it does not give %s the log %s: %s", region, self, node, region, names[0], a.remedy(node)))
	}
	if f := a.unanswered.Load(); f != nil && time.Since(f.since) > unansweredAfter {
		add(false, fmt.Sprintf("%s/%s cannot compare its file with those of the region's other nodes, and applies no setting that deletes data: %s; check their admin ports with geomq doctor",
			region, self, oneLine(f.err.Error())))
	}
	return all
}

// remedy says how to end a difference from the file of another node.
func (a *Agreement) remedy(node string) string {
	if slices.ContainsFunc(a.running(), func(n gossip.Node) bool { return n.Name == node }) {
		return "make the region's files equal, then reload or restart the changed nodes"
	}
	return fmt.Sprintf("correct the file of %[1]s if it is outdated; otherwise start %[2]s with the same settings, or reload %[1]s to apply its file without %[2]s", a.start.Node, node)
}

func listFields(fields []string) string {
	if more := len(fields) - maxFieldsShown; more > 0 {
		return fmt.Sprintf("%s (and %d more)", strings.Join(fields[:maxFieldsShown], ", "), more)
	}
	return strings.Join(fields, ", ")
}
