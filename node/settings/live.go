package settings

import (
	"slices"

	"geomq/configs"
)

// taken is what a node that runs by one file can go by of another. All else stays as it is until the
// next start.
func taken(running, file *configs.Config) *configs.Config {
	next := *running
	next.Disk, next.Status, next.Alerts, next.Gateway = file.Disk, file.Status, file.Alerts, file.Gateway
	next.Own.MaxBytes, next.Broker.OpenWait, next.Gossip.Join = file.Own.MaxBytes, file.Broker.OpenWait, file.Gossip.Join
	if running.Scrub.Rate > 0 && file.Scrub.Rate > 0 {
		next.Scrub = file.Scrub
	}
	if running.Gossip.Key != "" && file.Gossip.Key != "" { // a node that has none takes gossip in clear
		next.Gossip.Key, next.Gossip.OtherKeys = file.Gossip.Key, file.Gossip.OtherKeys
	}
	next.Link = file.Link
	next.Link.Heartbeat = running.Link.Heartbeat // of sessions that are open
	next.Logs = slices.Clone(running.Logs)
	if usable := next.Validate(); len(usable) > 0 { // e.g. a detour to a region that waits for the next start
		next.Link.Via, next.Gateway.Prefer = running.Link.Via, running.Gateway.Prefer
	}
	next.Logs = withAliasesOf(&next, file)
	for _, log := range file.Logs {
		if at := slices.IndexFunc(next.Logs, func(l configs.Log) bool { return l.Name == log.Name }); at >= 0 {
			was := &next.Logs[at]
			was.Retention, was.DedupeWindow, was.View, was.Broadcast = log.Retention, log.DedupeWindow, log.View, log.Broadcast
			continue
		}
		more := next
		more.Logs = append(slices.Clip(next.Logs), log)
		if flushes(log) && !slices.ContainsFunc(running.Logs, flushes) { // the broker would not wait for the disk
			continue
		}
		if len(more.Validate()) == 0 { // else it needs something that waits for the next start
			next.Logs = more.Logs
		}
	}
	return &next
}

// withAliasesOf returns the logs of running with the aliases that file gives them. All aliases change together, because
// one may move between logs. None changes if they depend on a topic or a removal that takes effect only after a restart.
func withAliasesOf(running, file *configs.Config) []configs.Log {
	next := *running
	next.Logs = slices.Clone(running.Logs)
	for _, log := range file.Logs {
		if at := slices.IndexFunc(next.Logs, func(l configs.Log) bool { return l.Name == log.Name }); at >= 0 {
			next.Logs[at].Aliases = log.Aliases
		}
	}
	if len(next.Validate()) > 0 {
		return running.Logs
	}
	return next.Logs
}

func flushes(log configs.Log) bool { return log.Flush == configs.FlushSync }
