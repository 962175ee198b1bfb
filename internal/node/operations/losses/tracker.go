package losses

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
)

// Tracker knows the possible losses of all regions.
type Tracker struct {
	*service.Shared
	groups Groups

	mu       sync.Mutex // guards the fields below
	reports  map[reportKey]control.Record
	accepted map[string]bool // by acceptanceKey; an acceptance may be read before its report
	// These have the former offsets of the messages that have returned to their logs, and of those that were deleted instead, by stream.
	republished, deleted map[string]geo.Ranges
}

type reportKey struct {
	region geo.Region
	key    string
}

// New returns a Tracker that knows no loss.
func New(shared *service.Shared, groups Groups) *Tracker {
	return &Tracker{
		Shared: shared, groups: groups,
		reports: map[reportKey]control.Record{}, accepted: map[string]bool{},
		republished: map[string]geo.Ranges{}, deleted: map[string]geo.Ranges{},
	}
}

// Read takes the next record of a region's control log.
func (t *Tracker) Read(r control.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case r.Kind == control.LossAccepted:
		t.accepted[r.Key] = true
	case r.Kind == control.LogRepublished:
		var again control.Republished
		if r.Payload.Decode(&again) && again.Group == "" {
			t.republished[again.Stream] = geo.Union(t.republished[again.Stream], again.Originals())
			t.deleted[again.Stream] = geo.Union(t.deleted[again.Stream], again.Deleted)
		}
	case r.Payload == control.PossibleLoss:
		t.reports[reportKey{r.Region, r.Key}] = r
	default:
		delete(t.reports, reportKey{r.Region, r.Key}) // the event that a report had presumed lost has arrived after all
	}
}

func (t *Tracker) accountedFor(stream string) (republished, deleted geo.Ranges) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.republished[stream], geo.Minus(t.deleted[stream], t.republished[stream])
}

// acceptanceKey identifies a report. It includes the time, because a region that was restored can repeat an epoch's number.
func acceptanceKey(report control.Record) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d", report.Key, report.At.UnixNano()))
	return fmt.Sprintf("%s/%s/%x", control.LossAccepted, report.Region, sum[:12])
}

// unaccepted returns the reports that nobody has accepted, by region and time.
func (t *Tracker) unaccepted() (reports []control.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.reports {
		if !t.accepted[acceptanceKey(r)] {
			reports = append(reports, r)
		}
	}
	slices.SortFunc(reports, func(a, b control.Record) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), a.At.Compare(b.At), cmp.Compare(a.Key, b.Key))
	})
	return reports
}

// Problems returns one critical problem for each region that has unaccepted reports.
func (t *Tracker) Problems() (problems []api.Problem) {
	var regions []geo.Region
	subjects := map[geo.Region][]string{}
	for _, r := range t.unaccepted() {
		regions = append(regions, r.Region)
		subjects[r.Region] = append(subjects[r.Region], subjectOf(r))
	}
	for _, region := range slices.Compact(regions) {
		text := fmt.Sprintf("%s may have lost acknowledged messages of %s; see geomq log losses, and to accept that: geomq log accept-loss --region %[1]s",
			region, api.Abbreviate(subjects[region]))
		problems = append(problems, api.Problem{Kind: api.ProblemLoss, Grave: true, Region: region, Text: text})
	}
	return problems
}

// subjectOf names what may have lost messages.
func subjectOf(report control.Record) string {
	switch {
	case report.Kind == control.ClientStreamsLost:
		return "clients' streams on " + report.Node
	case report.Kind == control.FileRepaired:
		return "the ledger on " + report.Node
	case report.Log == geo.ControlLog(report.Region).Stream():
		return "any unreplicated log or stream on its previous disks"
	}
	return report.Log
}

// HasOpenReport implements logadmin.Losses.
func (t *Tracker) HasOpenReport(region geo.Region) bool {
	return slices.ContainsFunc(t.unaccepted(), func(r control.Record) bool { return r.Region == region })
}
