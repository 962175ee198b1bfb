// Package memory derives a node's memory budget from its configuration, and reports the budget's effects in the status.
// Package membudget divides the budget.
package memory

import (
	"fmt"
	"slices"
	"time"

	"geomq/configs"
	"geomq/internal/sys/membudget"
)

const mib = 1 << 20

// Needed returns the smallest budget with which a node can run under load.
func Needed(cfg *configs.Config) configs.Bytes {
	if cfg.Role == configs.RoleWitness {
		return 128 * mib
	}
	base, perPart := configs.Bytes(240*mib), configs.Bytes(mib/4)
	if cfg.Broker.Clustered() {
		base, perPart = 368*mib, mib/2
	}
	needed := base + 16*cfg.Broker.MaxPayload + perPart*configs.Bytes(Parts(cfg))
	return (needed + mib - 1) / mib * mib
}

// Parts returns the number of the configured logs' streams at a node.
func Parts(cfg *configs.Config) (n int) {
	for _, log := range cfg.Logs {
		if slices.Contains(log.Regions, cfg.Region) {
			n += max(log.Queues, 1) * len(log.Origins())
		}
	}
	return n
}

// Plan is the memory of a node. The zero value has no limit.
type Plan struct {
	limit membudget.Limit
	// Budget is nil without a limit.
	Budget *membudget.Budget
}

// NewPlan returns the plan for a limit. It fails if the limit is too low and comes from the configuration.
func NewPlan(cfg *configs.Config, limit membudget.Limit) (Plan, error) {
	p := Plan{limit: limit}
	if limit.Bytes == 0 {
		return p, nil
	}
	if err := p.Check(cfg); err != nil && limit.Source == membudget.FromOption {
		return p, err
	}
	p.Budget = membudget.New(max(limit.Bytes, 128*mib)) // smaller shares would not fit single messages
	return p, nil
}

// Check returns an error if the limit is too low for a configuration.
func (p Plan) Check(cfg *configs.Config) error {
	needed := Needed(cfg)
	if p.limit.Bytes == 0 || p.limit.Bytes >= int64(needed) {
		return nil
	}
	return fmt.Errorf("node %s needs %dMiB of memory, but %s is %s: raise it, or configure fewer logs and queues",
		cfg.Node, needed/mib, p.limit.Source, configs.Bytes(p.limit.Bytes))
}

// LinkCredit returns the credit of a link. The default is lowered so that all links fit the budget.
func (p Plan) LinkCredit(cfg *configs.Config) configs.Bytes {
	if p.Budget == nil || cfg.Link.Credit != configs.Defaults().Link.Credit {
		return cfg.Link.Credit
	}
	share := configs.Bytes(p.Budget.Links()) / configs.Bytes(max(Parts(cfg), 1))
	return min(max(share/mib*mib, mib, 2*cfg.Link.Frame), cfg.Link.Credit)
}

// CreditPool returns how many bytes the links may have in flight together beyond their own credit.
func (p Plan) CreditPool() uint64 {
	const size = 128 * mib
	if p.Budget == nil {
		return size
	}
	return uint64(min(p.Budget.Links(), size))
}

// The status reports backpressure that has lasted for slowedAfter, and a disconnect for disconnectShown.
const slowedAfter, disconnectShown = 5 * time.Second, 15 * time.Minute

// Problems describes what an operator should know about the node's memory.
func (p Plan) Problems(cfg *configs.Config, now time.Time) (all []string) {
	if p.Budget == nil {
		return nil
	}
	if err := p.Check(cfg); err != nil {
		all = append(all, err.Error())
	}
	events := &p.Budget.Events
	if since := events.SlowedSince.Load(); since != nil && now.Sub(*since) > slowedAfter {
		all = append(all, fmt.Sprintf("node %s is slowing its producers, because too many messages wait to be stored: check the disks and the network of the region's brokers", cfg.Node))
	}
	if last := events.LastDisconnect.Load(); last != nil && now.Sub(last.At) < disconnectShown {
		all = append(all, fmt.Sprintf("node %s disconnected the slow client %s to stay within its memory budget (%d since its start; see its log): make the clients read faster, or raise %s",
			cfg.Node, last.Client, events.Disconnects.Load(), p.limit.Source))
	}
	return all
}
