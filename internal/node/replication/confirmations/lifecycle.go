package confirmations

import (
	"context"
	"fmt"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Name implements lifecycle.Feature.
func (s *Service) Name() string { return "confirm" }

// HandOver implements lifecycle.Feature. A drained region keeps its links, and so keeps confirming.
func (s *Service) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature. Links report their positions again when they reconnect.
func (s *Service) Recovery(*logs.Log) string { return "" }

// Assess implements lifecycle.Feature.
func (s *Service) Assess(_ context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	for _, log := range s.Settings.Current().Logs {
		held := op.Kind == lifecycle.RegionAdd || slices.Contains(log.Regions, op.Region)
		affected := log.Confirm.Enabled() && held && (op.Log == "" || op.Log == log.Name)
		if !affected {
			continue
		}
		if c := s.assess(op, &log); c.Text != "" {
			all = append(all, c)
		}
	}
	return all, nil
}

func (s *Service) assess(op lifecycle.Operation, log *configs.Log) lifecycle.Consequence {
	switch op.Kind {
	case lifecycle.RegionAdd:
		return lifecycle.Noticef("if %s holds %s, other regions confirm its messages from now on, and it confirms theirs once it has caught up", op.Region, log.Name)
	case lifecycle.RegionDrain:
		return lifecycle.Noticef("%s keeps confirming the messages of %s while it runs; once it is stopped, %s", op.Region, log.Name, effectOfLosingOne(log))
	case lifecycle.RegionRebuild:
		return lifecycle.Noticef("%s confirms no messages of %s until it has caught up; meanwhile, %s", op.Region, log.Name, effectOfLosingOne(log))
	case lifecycle.LinkPause:
		return lifecycle.Noticef("%s confirms no messages of %s from %s during the pause; %s", s.region, log.Name, op.Region, effectOfLosingOne(log))
	case lifecycle.LinkLimit:
		return lifecycle.Noticef("whenever %s needs more than the limit, %s confirms its messages from %s late; %s", log.Name, s.region, op.Region, effectOfLosingOne(log))
	case lifecycle.RegionRemove:
		return assessRemoval(op.Region, op.Region != s.region, log)
	case lifecycle.Unconfigure:
		return assessRemoval(op.Region, false, log)
	}
	return lifecycle.Consequence{}
}

// assessRemoval describes the effect of a log losing a region for good. A region that is already unreachable confirms
// nothing, so its removal needs no consent.
func assessRemoval(region geo.Region, unreachable bool, log *configs.Log) lifecycle.Consequence {
	c := lifecycle.Noticef("without %s, %s", region, effectOfLosingOne(log))
	if spareRegions(log) > 0 {
		return c
	}
	c.Remedy = fmt.Sprintf("add another region, or change the option confirm of %s", log.Name)
	if !unreachable {
		c.Severity = lifecycle.Loss
	}
	return c
}

// spareRegions returns how many regions a log can lose before too few are left to confirm its messages.
func spareRegions(log *configs.Log) int { return len(log.Regions) - 1 - log.Confirm.Regions }

func effectOfLosingOne(log *configs.Log) string {
	switch {
	case spareRegions(log) > 0:
		return fmt.Sprintf("%s can confirm messages only for as long as their origin still has links to %s", log.Name, otherRegions(log.Confirm.Regions))
	case log.Confirm.Fallback == configs.FallbackAsync:
		return fmt.Sprintf("too few regions are left to confirm %s, so it continues asynchronously, without RPO 0", log.Name)
	}
	return fmt.Sprintf("too few regions are left to confirm %s, so it refuses publishes unless you run geomq log admit", log.Name)
}
