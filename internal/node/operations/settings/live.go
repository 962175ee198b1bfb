package settings

import (
	"slices"

	"geomq/configs"
)

// reloadable returns running with the fields of file that can change without a restart.
func reloadable(running, file *configs.Config) *configs.Config {
	next := *running
	next.Disk = file.Disk
	next.Status = file.Status
	next.Alerts = file.Alerts
	next.Gateway = file.Gateway
	next.Own.MaxBytes = file.Own.MaxBytes
	next.Broker.OpenWait = file.Broker.OpenWait
	next.Gossip.Join = file.Gossip.Join
	if running.Scrub.Rate > 0 && file.Scrub.Rate > 0 {
		next.Scrub = file.Scrub
	}
	if running.Gossip.Key != "" && file.Gossip.Key != "" { // a node without a key uses plaintext gossip
		next.Gossip.Key, next.Gossip.OtherKeys = file.Gossip.Key, file.Gossip.OtherKeys
	}
	next.Link = file.Link
	next.Link.Heartbeat = running.Link.Heartbeat // open sessions depend on it
	next.Logs = slices.Clone(running.Logs)
	if problems := next.Validate(); len(problems) > 0 { // e.g. a route via a region that is added only by a restart
		next.Link.Via, next.Gateway.Prefer = running.Link.Via, running.Gateway.Prefer
	}
	next.RocketMQ.AccessKeys = file.RocketMQ.AccessKeys
	if len(next.Validate()) > 0 { // e.g. no keys, but the listener is still open
		next.RocketMQ.AccessKeys = running.RocketMQ.AccessKeys
	}
	next.RocketMQ.Networks = file.RocketMQ.Networks
	if len(next.Validate()) > 0 {
		next.RocketMQ.Networks = running.RocketMQ.Networks
	}
	next.Logs = withAliasesOf(&next, file)
	next.Logs = withLogRegionsOf(&next, file)
	for _, log := range file.Logs {
		if at := slices.IndexFunc(next.Logs, func(l configs.Log) bool { return l.Name == log.Name }); at >= 0 {
			existing := &next.Logs[at]
			existing.Retention = log.Retention
			existing.DedupeWindow = log.DedupeWindow
			existing.View = log.View
			existing.Broadcast = log.Broadcast
			existing.HoldOrphans = log.HoldOrphans
			continue
		}
		more := next
		more.Logs = append(slices.Clip(next.Logs), log)
		if len(more.Validate()) == 0 { // otherwise it depends on a change that needs a restart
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

// withLogRegionsOf returns the logs of running with the regions that file gives them. None changes if the regions of the
// deployment differ, because a log's regions default to those.
func withLogRegionsOf(running, file *configs.Config) []configs.Log {
	if !sameRegions(running, file) {
		return running.Logs
	}
	next := *running
	next.Logs = slices.Clone(running.Logs)
	for _, log := range file.Logs {
		at := slices.IndexFunc(next.Logs, func(l configs.Log) bool { return l.Name == log.Name })
		if at >= 0 {
			next.Logs[at].Regions = log.Regions
			next.Logs[at].MaxUnreplicated = log.MaxUnreplicated // like Confirm, it is limited by the number of regions
			next.Logs[at].Confirm = log.Confirm
			next.Logs[at].ConfirmsSynced = log.ConfirmsSynced && next.Logs[at].Flush == configs.FlushSync
		}
	}
	if len(next.Validate()) > 0 {
		return running.Logs
	}
	return next.Logs
}
