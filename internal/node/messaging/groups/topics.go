package groups

import (
	"context"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
)

// includeTopics extends an application's consumer to the topics that its log or alias has gained.
func includeTopics(d *group.Definition, configured []configs.Log) {
	if d.Client == nil || d.Deleted {
		return
	}
	for i := range configured {
		log := &configured[i]
		d.IncludeTopics(log.Name, log.Topics)
		for _, alias := range log.Aliases {
			if alias.Name == d.Client.Stream && d.Consumes(log.Topics) { // the alias may have moved to another log
				d.IncludeTopics(geo.LogName(alias.Name), alias.Topics)
			}
		}
	}
}

// IncludeTopics extends the stored definitions to the topics that their aliases have gained. Their revisions stay the same.
func (pos *Positions) IncludeTopics(configured []configs.Log) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	pos.reloaded = configured
	pos.byName = slices.Clone(pos.byName)
	for i, known := range pos.byName {
		d := *known
		includeTopics(&d, configured)
		if !slices.Equal(d.Filter(), known.Filter()) {
			pos.byName[i] = &d
			pos.definitions[d.Name] = &d
			pos.announce(nil)
		}
	}
}

// followTopics applies each reload to the definitions until ctx is cancelled, because aliases change without a restart.
func (c *Coordinator) followTopics(ctx context.Context) {
	for ctx.Err() == nil {
		cfg, reloaded := c.Settings.Now()
		c.Positions.IncludeTopics(cfg.Logs)
		select {
		case <-reloaded:
		case <-ctx.Done():
		}
	}
}
