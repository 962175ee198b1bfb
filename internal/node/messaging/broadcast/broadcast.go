package broadcast

import (
	"context"
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// Service broadcasts the logs of one node. Its methods are safe for concurrent use.
type Service struct {
	*service.Shared
	syncMu sync.Mutex // keeps an older configuration from overwriting a newer one in SyncTeams
}

// New returns a Service.
func New(shared *service.Shared) *Service { return &Service{Shared: shared} }

// Run keeps the accounts of teams in line with the configuration until ctx is cancelled.
func (s *Service) Run(ctx context.Context) {
	for {
		_, changed := s.Settings.Now()
		if err := s.SyncTeams(); err != nil {
			s.Log.Error("teams may receive their own broadcast messages twice", "error", err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// SyncTeams prepares the accounts of teams for the logs that are broadcast. It must be called when their rights have changed.
func (s *Service) SyncTeams() error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	cfg, _ := s.Settings.Now()
	topics := map[geo.LogName]geo.Topics{}
	for i := range cfg.Logs {
		if l := &cfg.Logs[i]; l.Broadcast && slices.Contains(l.Regions, cfg.Region) {
			topics[l.Name] = l.Topics
		}
	}
	return s.Broker.SetBroadcast(topics)
}

// Work broadcasts a CommitLog whenever its log has the option, until ctx is cancelled. The caller must be the only node of
// the region that does so.
func (s *Service) Work(ctx context.Context, log *logs.Log) {
	teamsOnly := log.IsOwn() && log.ID.Queue == geo.SoleQueue
	if cfg, _ := s.Settings.Now(); teamsOnly && cfg.UsersFile == "" {
		return
	}
	for s.awaitOption(ctx, log.ID.Log, true) {
		enabled, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { newRelay(s.Broker, log, teamsOnly).run(enabled) })
		s.awaitOption(ctx, log.ID.Log, false)
		cancel()
		running.Wait()
	}
}

// awaitOption blocks until the log's broadcast option has the wanted value. It returns false if ctx is cancelled first.
func (s *Service) awaitOption(ctx context.Context, name geo.LogName, want bool) bool {
	for ctx.Err() == nil {
		cfg, changed := s.Settings.Now()
		if slices.ContainsFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == name && l.Broadcast }) == want {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}
