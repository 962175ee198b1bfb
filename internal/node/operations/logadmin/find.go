package logadmin

import (
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// OriginLog returns an origin log of this region that is open and led by this node.
func (svc *Service) OriginLog(stream string) (*logs.Log, error) {
	log, err := svc.LeaderLog(stream)
	if err == nil && log.IsOwn() {
		err = svc.Role.CheckLeader()
	}
	if err != nil {
		return nil, err
	}
	remote := !log.IsOrigin() && !log.IsOwn()
	switch {
	case remote || log.ID.Control():
		return nil, fmt.Errorf("%w: %s is not a log that producers in region %s write", api.ErrBadRequest, stream, svc.Config.Region)
	case !log.Opened() || !log.IsOrigin():
		return nil, fmt.Errorf("%w: %s is not open yet%s", api.ErrRefused, stream, svc.unopened(log))
	}
	return log, nil
}

// unopened explains why an origin log is not open, and whether waiting helps.
func (svc *Service) unopened(log *logs.Log) (text string) {
	if why := strings.TrimSuffix(svc.Workers.Problem(log.ID), "."); why != "" {
		text = ": " + why
	}
	if now := log.State(); now.DownBroker == "" && now.Err == nil { // it may have opened just now
		text += ". It opens automatically, within seconds after a change of master: then repeat the command"
	}
	return text
}

// LeaderLog returns a log that this node leads.
func (svc *Service) LeaderLog(stream string) (*logs.Log, error) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	for _, log := range svc.Workers.Logs() {
		if log.ID != id {
			continue
		}
		if !log.Leads.Load() {
			return nil, fmt.Errorf("%w: this node does not lead %s", api.ErrElsewhere, stream)
		}
		return log, nil
	}
	if queues := svc.queuesFrom(id.Log, id.Origin); len(queues) > 0 {
		return nil, fmt.Errorf("%w: there is no %s: name one of %s", api.ErrNotFound, stream, geo.Streams(queues))
	}
	return nil, fmt.Errorf("%w: region %s holds no %s", api.ErrNotFound, svc.Config.Region, stream)
}

// reachableHolders returns the other regions that hold a log, except those that are known not to respond.
func (svc *Service) reachableHolders(log *logs.Log) []geo.Region {
	silent := svc.Regions.Silent()
	return slices.DeleteFunc(log.OtherRegions(), func(r geo.Region) bool { return slices.Contains(silent, r) })
}

// originResponds reports whether a log has an origin that may be writing it.
func (svc *Service) originResponds(log *logs.Log) bool {
	return !log.NoOrigin() && !slices.Contains(svc.Regions.Silent(), log.ID.Origin)
}

// withOutstanding completes the outcome of a deletion from a log with the regions that have yet to apply it.
func (svc *Service) withOutstanding(out api.Outcome, id geo.CommitLog) api.Outcome {
	if log, named := svc.Configured.Named(id.Log); named {
		for _, region := range svc.Regions.Silent() {
			if slices.Contains(log.Regions, region) {
				out.Outstanding = append(out.Outstanding, region)
			}
		}
	}
	slices.Sort(out.Outstanding)
	out.Outstanding = slices.Compact(out.Outstanding)
	if len(out.Outstanding) > 0 {
		out.Text += fmt.Sprintf(". Outstanding: %s. A region applies the deletion when it returns or is added again; see geomq events --kind log.deleted", geo.Names(out.Outstanding))
	}
	return out
}
