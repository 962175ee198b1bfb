package assess

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// fallbackRefuse is the Confirmation.Fallback of a log that never becomes asynchronous by itself.
const fallbackRefuse = "refuse"

// confirmGracePeriod is how long a log may lack RPO 0 before that is reported. After a start or a change of leader, the
// replicas must first report their positions.
const confirmGracePeriod = 10 * time.Second

// confirmProblems reports the logs with the option confirm that refuse publishes or do not have RPO 0. The queues of a log
// that are in the same state share one problem.
func confirmProblems(s *api.Status) (all []api.Problem) {
	type key struct {
		log    geo.LogName
		region geo.Region
		state  api.ConfirmState
	}
	var order []key
	queues := map[key][]*api.Log{}
	for i := range s.Logs {
		l := &s.Logs[i]
		if !hasConfirmProblem(s, l) {
			continue
		}
		k := key{configuredLog(l.Log), l.Region, l.Confirm.State}
		if queues[k] == nil {
			order = append(order, k)
		}
		queues[k] = append(queues[k], l)
	}
	for _, k := range order {
		all = append(all, confirmProblem(k.log, queues[k]))
	}
	return all
}

// hasConfirmProblem ignores a log that is not open, because it acknowledges nothing and is reported separately.
func hasConfirmProblem(s *api.Status, l *api.Log) bool {
	if l.Confirm == nil || l.Region != l.Origin || l.State != api.LogOpen {
		return false
	}
	switch l.Confirm.State {
	case api.ConfirmRefusing, api.ConfirmAsynchronous:
		return true
	case api.ConfirmSynchronous:
		return !l.Confirm.RPOZero && s.At.Sub(l.Confirm.Since) >= confirmGracePeriod
	}
	return s.At.Sub(lastStart(s, l.Region)) >= confirmGracePeriod // an unknown state has no Since
}

// lastStart returns when a node of the region was last started, or zero if that is unknown.
func lastStart(s *api.Status, region geo.Region) (last time.Time) {
	at := slices.IndexFunc(s.Regions, func(r api.Region) bool { return r.Name == region })
	if at < 0 {
		return last
	}
	for _, n := range s.Regions[at].Nodes {
		if n.Started.After(last) {
			last = n.Started
		}
	}
	return last
}

// confirmProblem describes the queues of one log and region that are in the same state.
func confirmProblem(log geo.LogName, queues []*api.Log) api.Problem {
	first := queues[0]
	state := first.Confirm
	p := api.Problem{Kind: api.ProblemUnconfirmed, Region: first.Region, Log: fmt.Sprintf("%s@%s", log, first.Region)}
	const remedy = "if a region is down or a link lags, geomq link ls shows it"
	switch state.State {
	case api.ConfirmRefusing:
		p.Kind = api.ProblemRefusing
		p.Grave = true
		p.Text = fmt.Sprintf("%s refuses publishes in %s, because %s%s; %s; or continue without RPO 0: geomq log admit %s --for 1h",
			log, p.Region, state.Why, unconfirmedText(queues), remedy, first.Stream)
	case api.ConfirmAsynchronous:
		p.Grave = true
		p.Text = fmt.Sprintf("%s acknowledges messages without a confirmation in %s (%s), because %s%s; %s",
			log, p.Region, permissionText(state), state.Why, unconfirmedText(queues), remedy)
	case api.ConfirmSynchronous:
		p.Text = fmt.Sprintf("%s does not have RPO 0 yet in %s: new messages wait for a confirmation, but in %s, %s; %s",
			log, p.Region, first.Stream, state.Why, remedy)
	default:
		p.Text = fmt.Sprintf("%s may not have RPO 0 in %s: %s; check that all its nodes run with the same configuration: geomq log show %s",
			log, p.Region, state.Why, first.Stream)
	}
	return p
}

// permissionText says what allows a log to be asynchronous.
func permissionText(state *api.Confirmation) string {
	if state.Fallback != fallbackRefuse || state.AdmittedUntil.IsZero() {
		return "fallback: " + state.Fallback
	}
	return "admitted until " + state.AdmittedUntil.UTC().Format(time.RFC3339)
}

// unconfirmedText returns a clause with the offsets that the queues would lose with their region, or "".
func unconfirmedText(queues []*api.Log) string {
	var parts []string
	for _, l := range queues {
		switch offsets := l.Confirm.Unconfirmed; {
		case offsets.First == 0:
		case l.Confirm.Reported && l.Confirm.State == api.ConfirmAsynchronous: // the event has only the beginning
			parts = append(parts, fmt.Sprintf("%d and later of %s", offsets.First, l.Stream))
		default:
			parts = append(parts, fmt.Sprintf("%s of %s", offsets, l.Stream))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("; losing %s could lose offsets %s", queues[0].Region, abbreviateNames(parts, 0))
}
