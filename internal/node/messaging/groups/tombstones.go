package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// expiryBatch is the number of deletions that starts a round of expiry. A round writes the names of all groups, so
	// it is not worthwhile for fewer.
	expiryBatch = 100
	// expiryInterval is the interval at which a node checks whether it has to take a step.
	expiryInterval = time.Second
	// leftoverInterval is the delay before a round for tombstones that the previous one had to keep.
	leftoverInterval = time.Minute
	// expiryTimeout limits one step, which is then repeated.
	expiryTimeout = time.Minute
	// A warning is logged every warnInterval while warnTombstones or more cannot expire.
	warnTombstones = 10 * expiryBatch
	warnInterval   = 10 * time.Minute
)

// ControlLogs provides the node's copies of the control logs.
type ControlLogs interface {
	// Ends returns the last offset of the copy of each current region's log.
	Ends(ctx context.Context) (map[geo.Region]geo.Offset, error)
	// PutReliable writes r to this region's log unless permit rejects it, given the current record of its key.
	PutReliable(r control.Record, permit func(last control.Record, at geo.Offset) bool) (done <-chan struct{})
	// Forget keeps this node from writing the expired records again.
	Forget(expired func(control.Record) bool)
	// Prune deletes the records of these kinds that are expired or replaced from all copies.
	Prune(ctx context.Context, kinds []control.Kind, expired func(control.Record) bool) error
}

// groupKinds are the kinds of records whose key ends in the name of a group.
var groupKinds = []control.Kind{
	control.GroupDefined, control.GroupAdopted, control.GroupRepeats, control.GroupTwice, control.GroupExpired,
	control.GroupSkipped, control.GroupStuck,
}

// roundKinds are the kinds of records by which regions agree on a horizon.
var roundKinds = []control.Kind{control.GroupSurvey, control.GroupReport, control.GroupHorizon}

// definer changes the set of groups. Each change is atomic with its effects on the broker. Coordinator implements it.
type definer interface {
	// defineRecorded applies the definition in a control record. It returns false if the record is expired.
	defineRecorded(recordID, record) (current bool)
	// forget calls expire, and releases the state of the groups that it returns.
	forget(expire func() (forgotten []string))
}

// Tombstones expires deleted groups. The first region by name starts a round with a group.Survey, every other region
// answers with a group.Report, and the first region then publishes a group.Horizon. All of these are control records.
type Tombstones struct {
	Deps
	groups definer

	// dirty is set while the node may have expired records or consumers.
	dirty atomic.Bool

	mu         sync.Mutex // guards the fields below
	read       group.Cut
	surveyed   uint64                      // the round of the latest survey
	surveyedAt time.Time                   // when it was read
	reports    map[geo.Region]group.Report // each region's latest
	published  uint64                      // the round of the horizon in this region's control log
}

func newTombstones(deps Deps, groups definer) *Tombstones {
	return &Tombstones{Deps: deps, groups: groups, read: group.Cut{}, reports: map[geo.Region]group.Report{}}
}

// requestCleanUp makes the next step look for expired records and consumers.
func (t *Tombstones) requestCleanUp() { t.dirty.Store(true) }

// Read applies the next record of a region's control log, whose First must be set. It returns false if the record is
// expired or internal to this package.
func (t *Tombstones) Read(from geo.Region, r control.Record) (relevant bool) {
	t.mu.Lock()
	if mark := t.read[from]; r.At.After(mark.At) {
		t.read[from] = group.Mark{Offset: mark.Offset, At: r.At}
	}
	t.mu.Unlock()

	switch {
	case slices.Contains(roundKinds, r.Kind):
		if err := t.readRound(from, r); err != nil {
			t.Log.Warn("skipping an invalid record about the expiry of deleted groups", "from", from, "key", r.Key, "error", err)
		}
		return false
	case slices.Contains(groupKinds, r.Kind) && !t.readGroup(from, r):
		t.requestCleanUp()
		return false
	}
	return true
}

// HasRead records the last offset read from a region's control log. Zero means that the log was recreated.
func (t *Tombstones) HasRead(region geo.Region, at geo.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	mark := group.Mark{Offset: at}
	if at > 0 {
		mark.At = t.read[region].At
	}
	t.read[region] = mark
}

// readGroup applies a record about one group. It returns false if the record is expired.
func (t *Tombstones) readGroup(from geo.Region, r control.Record) (current bool) {
	id := recordID{from, r.Key}
	if r.Kind != control.GroupDefined {
		return t.Positions.note(path.Base(r.Key), id, record{source: r.First})
	}
	d, err := group.Decode([]byte(r.Payload))
	if err != nil {
		t.Log.Warn("skipping an invalid consumer group definition", "key", r.Key, "error", err)
		return true
	}
	return t.groups.defineRecorded(id, record{r.First, d})
}

func (t *Tombstones) readRound(from geo.Region, r control.Record) error {
	payload := []byte(r.Payload)
	if r.Kind == control.GroupHorizon {
		var h group.Horizon
		if err := json.Unmarshal(payload, &h); err != nil {
			return err
		}
		t.readHorizon(from, h)
		return nil
	}
	var report group.Report // a survey has only the round
	if err := json.Unmarshal(payload, &report); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.Kind == control.GroupReport {
		t.reports[from] = report
		return nil
	}
	// The surveyor may have lost its records and started over. The survey of a former surveyor counts only if it is newer.
	if from == t.surveyor() || report.Round > t.surveyed {
		t.surveyed, t.surveyedAt = report.Round, time.Now()
		t.Positions.resetDeletions()
	}
	return nil
}

func (t *Tombstones) readHorizon(from geo.Region, h group.Horizon) {
	if h.Round > t.Positions.Horizon().Round {
		t.forget(func() []string { return t.Positions.advance(h) })
		t.requestCleanUp()
	}
	if from == t.Config.Region {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.published = h.Round
	}
}

// forget is like definer.forget, and requests a cleanup if any group has expired.
func (t *Tombstones) forget(expire func() (forgotten []string)) {
	t.groups.forget(func() []string {
		forgotten := expire()
		if len(forgotten) > 0 {
			t.requestCleanUp()
		}
		return forgotten
	})
}

// Run takes this node's steps until ctx is cancelled.
func (t *Tombstones) Run(ctx context.Context) {
	var warned time.Time
	for sys.Tick(ctx, expiryInterval) {
		stepCtx, cancel := context.WithTimeout(ctx, expiryTimeout)
		err := t.step(stepCtx)
		cancel()
		sys.Task{Name: "expire deleted consumer groups"}.Report(ctx, err)
		held, _ := t.Positions.tombstones()
		if held < warnTombstones || time.Since(warned) < warnInterval {
			continue
		}
		if missing := t.overdueReports(); err != nil || len(missing) > 0 {
			warned = time.Now()
			t.Log.Warn("deleted consumer groups cannot expire: every region must be running, at this version or a later one",
				"deleted", held, "waiting_for", missing, "error", err)
		}
	}
}

// step cleans up after the latest horizon, and writes the record that is due from this region.
func (t *Tombstones) step(ctx context.Context) error {
	var unrecorded []*group.Definition
	dirty := false
	if t.Positions.Horizon().Round > 0 {
		unrecorded = t.Positions.unrecorded()
		dirty = t.dirty.Load()
	}
	writes := t.dueRecord() != "" && t.writesControlLog(ctx)
	if !writes && len(unrecorded) == 0 && !dirty {
		return nil
	}
	if err := t.awaitControlLogs(ctx); err != nil {
		return err
	}
	t.forget(func() []string { return t.Positions.markLost(unrecorded) })
	var err error
	if writes {
		err = t.writeDueRecord(ctx)
	}
	if t.dirty.Swap(false) {
		if cleanErr := t.cleanUp(ctx); cleanErr != nil {
			t.requestCleanUp()
			err = errors.Join(err, cleanErr)
		}
	}
	return err
}

// writesControlLog reports whether this node acts for its region.
func (t *Tombstones) writesControlLog(ctx context.Context) bool {
	own := t.Workers.Find(geo.ControlLog(t.Config.Region))
	return own != nil && t.CheckMayDefine() == nil && t.Role.Writes(ctx, own)
}

// awaitControlLogs blocks until this node has read the records that its copies of the control logs hold now.
func (t *Tombstones) awaitControlLogs(ctx context.Context) error {
	ends, err := t.Control.Ends(ctx)
	if err != nil {
		return err
	}
	for region, end := range ends {
		hasRead := func() bool { return t.readCut()[region].Offset >= end }
		if !sys.Poll(ctx, createPollInterval, hasRead) {
			return fmt.Errorf("read the control log of %s through offset %d: %w", region, end, context.Cause(ctx))
		}
	}
	return nil
}

func (t *Tombstones) readCut() group.Cut {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.read)
}

// answers returns the other regions' reports for a round, and the regions whose report is missing.
func (t *Tombstones) answers(round uint64) (reports map[geo.Region]group.Report, missing []geo.Region) {
	t.mu.Lock()
	defer t.mu.Unlock()
	reports = map[geo.Region]group.Report{}
	for _, region := range t.Settings.Current().Sites() {
		switch report := t.reports[region]; {
		case region == t.surveyor(): // it adds its own report last
		case report.Round == round:
			reports[region] = report
		default:
			missing = append(missing, region)
		}
	}
	return reports, missing
}

// overdueReports returns the regions that a round has long been waiting for.
func (t *Tombstones) overdueReports() []geo.Region {
	round := t.Positions.Horizon().Round + 1
	t.mu.Lock()
	overdue := t.surveyed == round && time.Since(t.surveyedAt) > leftoverInterval
	t.mu.Unlock()
	if !overdue {
		return nil
	}
	_, missing := t.answers(round)
	if len(missing) == 0 {
		return []geo.Region{t.surveyor()}
	}
	return missing
}

// surveyor returns the region that starts and ends the rounds. It needs no failover, because a round needs all regions.
func (t *Tombstones) surveyor() geo.Region { return slices.Min(t.Settings.Current().Regions) }

// dueRecord returns the kind of record that this region has to write next, or "".
func (t *Tombstones) dueRecord() control.Kind {
	round := t.Positions.Horizon().Round + 1
	held, recent := t.Positions.tombstones()
	_, missing := t.answers(round)
	self := t.Config.Region

	t.mu.Lock()
	defer t.mu.Unlock()
	open := t.surveyed == round
	leftover := held >= expiryBatch && time.Since(t.surveyedAt) > leftoverInterval
	switch {
	case t.published+1 < round:
		return control.GroupHorizon
	case self != t.surveyor():
		if open && slices.Contains(missing, self) {
			return control.GroupReport
		}
	case open:
		if len(missing) == 0 {
			return control.GroupHorizon
		}
	case recent >= expiryBatch || leftover:
		return control.GroupSurvey
	}
	return ""
}

func (t *Tombstones) writeDueRecord(ctx context.Context) error {
	last := t.Positions.Horizon()
	round := last.Round + 1
	t.mu.Lock()
	published := t.published
	t.mu.Unlock()
	kind := t.dueRecord()
	switch {
	case kind == "":
		return nil
	case published < last.Round:
		// Every region repeats the horizon, so that it outlives the surveyor and is in every backup.
		return t.write(ctx, control.GroupHorizon, last)
	case kind == control.GroupSurvey:
		return t.write(ctx, kind, group.Survey{Round: round})
	}
	report, err := t.report(ctx, round)
	if err != nil {
		return err
	}
	if kind == control.GroupReport {
		return t.write(ctx, kind, report)
	}
	reports, missing := t.answers(round)
	if len(missing) > 0 { // another node has ended the round meanwhile
		return nil
	}
	reports[t.Config.Region] = report
	return t.write(ctx, kind, t.Positions.complete(last.Next(reports)))
}

// report returns this region's report. It first repeats the tombstones that replace a definition in this region's control
// log, and keeps them for another round. Each log then ends with the deletion, so that no copy of it, such as
// one in a backup, can bring the group back.
func (t *Tombstones) report(ctx context.Context, round uint64) (group.Report, error) {
	read := t.readCut() // first, so that the definitions include all of it
	definitions := t.Positions.Definitions()
	needed := t.deadLetterOwners(definitions)
	var writes []<-chan struct{}
	for _, g := range definitions {
		switch {
		case !g.Deleted:
			needed = append(needed, g.Name)
		case t.Positions.isDefinedIn(t.Config.Region, g.Name):
			needed = append(needed, g.Name)
			writes = append(writes, t.repeatTombstone(g))
		}
	}
	return group.Report{Round: round, Read: read, Needed: group.NamesOf(needed...)}, awaitWrites(ctx, writes...)
}

// deadLetterOwners returns one deleted group for each log from which any has dead-lettered. Nodes derive the dead-letter
// logs from the definitions, and those logs outlive their groups.
func (t *Tombstones) deadLetterOwners(definitions []*group.Definition) (names []string) {
	for _, log := range t.Dead.Logs.Sources() {
		at := slices.IndexFunc(definitions, func(g *group.Definition) bool { return g.Deleted && g.MayDeadLetter(log.Name, log.Topics) })
		if at >= 0 {
			names = append(names, definitions[at].Name)
		}
	}
	return names
}

func (t *Tombstones) repeatTombstone(g *group.Definition) (written <-chan struct{}) {
	r := t.newRecord(control.GroupDefined, g)
	r.Key = definitionKey(g.Name)
	r.Text = fmt.Sprintf("group %s was deleted in %s", g.Name, g.Region)
	return t.Control.PutReliable(r, func(last control.Record, _ geo.Offset) bool {
		return last.Key == "" || supersedes(r, last)
	})
}

func (t *Tombstones) newRecord(kind control.Kind, value any) control.Record {
	payload, _ := json.Marshal(value) // cannot fail: value was decoded from JSON, or is plain data
	return control.Record{
		Kind: kind, Key: string(kind), Region: t.Config.Region, Node: t.Config.Node, At: time.Now().UTC(),
		Text: "regions agree on which deleted groups to forget", Payload: control.Payload(payload),
	}
}

func (t *Tombstones) write(ctx context.Context, kind control.Kind, value any) error {
	r := t.newRecord(kind, value)
	if _, err := r.Encode(); err != nil {
		return fmt.Errorf("there are too many consumer groups for a %s record: %w", kind, err)
	}
	return awaitWrites(ctx, t.Control.PutReliable(r, nil))
}

func awaitWrites(ctx context.Context, writes ...<-chan struct{}) error {
	for _, written := range writes {
		select {
		case <-written:
		case <-ctx.Done():
			return fmt.Errorf("write the control log: %w", context.Cause(ctx))
		}
	}
	return nil
}

// cleanUp removes the expired records and the consumers of expired groups.
func (t *Tombstones) cleanUp(ctx context.Context) error {
	h := t.Positions.Horizon()
	if h.Round == 0 {
		return nil
	}
	expired := func(r control.Record) bool {
		return slices.Contains(groupKinds, r.Kind) && h.Expired(path.Base(r.Key), r.First)
	}
	err := t.Control.Prune(ctx, slices.Concat(groupKinds, roundKinds), expired)
	t.Control.Forget(expired)
	return errors.Join(err, t.removeConsumers(ctx))
}

// removeConsumers removes the consumers of expired groups, which a node has if it never acted on their tombstones.
func (t *Tombstones) removeConsumers(ctx context.Context) (err error) {
	for _, log := range t.Workers.Logs() {
		if log.ID.Log.Internal() {
			continue
		}
		if removeErr := t.removeConsumersOf(ctx, log); !errors.Is(removeErr, broker.ErrNoLog) {
			err = errors.Join(err, removeErr)
		}
	}
	return err
}

func (t *Tombstones) removeConsumersOf(ctx context.Context, log *logs.Log) error {
	held, err := log.Lookup(ctx)
	if err != nil {
		return err
	}
	consumers, err := held.Consumers(ctx)
	if err != nil {
		return err
	}
	for name := range consumers {
		if !t.isForgotten(name) {
			continue
		}
		// Another node of a cluster may have created the consumer, for a definition that this node has yet to read.
		if err := t.awaitControlLogs(ctx); err != nil {
			return err
		}
		if !t.isForgotten(name) {
			continue
		}
		if err := held.RemoveConsumer(ctx, name); err != nil {
			return err
		}
		log.Logger.Info("removed the consumer of a deleted group", "group", name)
	}
	return nil
}

func (t *Tombstones) isForgotten(name string) bool {
	return t.Positions.Definition(name) == nil && !t.Positions.Horizon().Kept.Contains(name)
}
