package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/serving"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

const (
	// sampleInterval is how often a node checks which logs its region refuses.
	sampleInterval = 500 * time.Millisecond
	// recoveryGrace is how long a node may recover its logs before they count as refused. An ordinary restart takes less.
	recoveryGrace = 5 * time.Second
)

// Availability knows which regions can serve each log. It assesses the local region, and learns about the others from
// their heartbeats. It is safe for concurrent use.
type Availability struct {
	collector *Collector

	mu      sync.Mutex
	regions map[geo.Region]refusals
}

// refusals are the logs that a running region does not accept publishes to, with the reasons.
type refusals struct {
	logs map[geo.LogName]string // immutable
	at   time.Time
}

// Report implements apiserver.Backend.
func (a *Availability) Report(ready bool) *serving.Report {
	c := a.collector
	if c.withdrawn() != nil || c.fault() != nil || c.Role.Unready() != nil {
		return nil
	}
	all := c.facts.logs(ready)
	decided, _ := c.Decisions.Now()
	report := &serving.Report{State: decided.Of(c.Config.Region).State, Logs: map[geo.LogName]serving.Log{}}
	for _, log := range c.Configured.Logs() {
		facts := all[log.Name]
		if facts == nil {
			continue
		}
		answer := serving.Assess(*facts)
		report.Isolated = report.Isolated || facts.Isolated != ""
		var aliases []string
		for _, alias := range log.Aliases {
			aliases = append(aliases, alias.Name)
		}
		report.Logs[log.Name] = serving.Log{Answer: answer, Topics: log.Topics, Aliases: aliases}
	}
	return report
}

// Run samples the local region until ctx is cancelled.
func (a *Availability) Run(ctx context.Context) error {
	c := a.collector
	if c.Role.SharesStreams() {
		if err := c.facts.subscribe(ctx); err != nil {
			return err
		}
	}
	var previous map[geo.LogName]string
	usableAt := time.Now()
	for sys.Tick(ctx, sampleInterval) {
		if c.Role.SharesStreams() {
			sys.Task{Name: "share the state of logs with other brokers"}.Report(ctx, c.facts.share())
		}
		// A broker of a cluster may be the only one that is not usable, so it cannot speak for its region.
		var current map[geo.LogName]string
		switch {
		case c.Role.Unready() != nil: // a slave begins to recover its logs only when it is elected
			usableAt = time.Now()
		case c.Usable() == nil:
			usableAt = time.Now()
			current = a.sample()
		case time.Since(usableAt) > recoveryGrace && !c.Role.SharesStreams():
			current = a.sample()
		}
		// A log that is being added is closed for a moment, which must not send its messages to another region.
		lasting := maps.Clone(current)
		maps.DeleteFunc(lasting, func(name geo.LogName, _ string) bool { return previous[name] == "" })
		a.set(c.Config.Region, lasting)
		previous = current
	}
	return nil
}

// sample returns the logs that the region refuses now, or nil if the node serves no clients.
func (a *Availability) sample() map[geo.LogName]string {
	report := a.Report(true)
	if report == nil {
		return nil
	}
	refused := map[geo.LogName]string{}
	for name, log := range report.Logs {
		if !log.Accepts {
			refused[name] = log.Why
		}
	}
	return refused
}

func (a *Availability) set(region geo.Region, logs map[geo.LogName]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.regions[region] = refusals{logs, time.Now()}
}

// get returns the logs that a region refuses, or nil if that is unknown.
func (a *Availability) get(region geo.Region) map[geo.LogName]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	known := a.regions[region]
	if known.logs == nil || time.Since(known.at) > factsTTL {
		return nil
	}
	return known.logs
}

// Refused returns the logs that the local region refuses, for a heartbeat. The result is nil only if that is unknown.
func (a *Availability) Refused() []geo.LogName {
	refused := a.get(a.collector.Config.Region)
	if refused == nil {
		return nil
	}
	return slices.AppendSeq([]geo.LogName{}, maps.Keys(refused))
}

// Observe records the result of Refused in another region.
func (a *Availability) Observe(region geo.Region, refused []geo.LogName) {
	if refused == nil {
		return
	}
	logs := map[geo.LogName]string{}
	for _, name := range refused {
		logs[name] = "geomq status shows the reason"
	}
	a.set(region, logs)
}

// Refusal returns why a region does not accept the publishes to a log, or "". It does not block, and may be a second
// late. A region that is unreachable is judged only by its state and the log's configuration.
func (a *Availability) Refusal(region geo.Region, log *configs.Log) string {
	decided, _ := a.collector.Decisions.Now()
	answer := serving.Assess(serving.Facts{
		Stored: slices.Contains(log.Regions, region), State: decided.Of(region).State,
		Queues: []serving.Queue{{Blocked: a.get(region)[log.Name]}},
	})
	if answer.Accepts {
		return ""
	}
	return fmt.Sprintf("%s refuses publishes in %s: %s", log.Name, region, answer.Why)
}

// Regression returns the Refusal of another region for a log that it stores and that the local region would accept
// if it were up, or "" if there is no such log.
func (a *Availability) Regression(region geo.Region) string {
	own := a.collector.Config.Region
	here, there := a.get(own), a.get(region)
	for _, log := range a.collector.Configured.Logs() {
		if there[log.Name] != "" && here[log.Name] == "" && slices.Contains(log.Regions, own) {
			return a.Refusal(region, &log)
		}
	}
	return ""
}

// show returns the local region's refusals for the status.
func (a *Availability) show() (all []api.Refusal) {
	region := a.collector.Config.Region
	lasting := a.get(region)
	if len(lasting) == 0 {
		return nil
	}
	current := a.sample() // an operator may just have removed the cause
	for _, name := range slices.Sorted(maps.Keys(lasting)) {
		if why := current[name]; why != "" {
			all = append(all, api.Refusal{Region: region, Log: name, Why: why})
		}
	}
	return all
}
