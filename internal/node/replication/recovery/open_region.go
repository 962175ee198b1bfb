package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// If nothing records where a log ended, it stays closed until all regions have responded, or an operator opens it. The
// region's control log is usually closed too, so that order goes to each broker directly.
const (
	// overridePrefix is followed by the name of a broker. The request says whether it is a dry run, and the reply has the
	// streams that wait for an operator there.
	overridePrefix  = "geomq.override."
	overrideTimeout = 5 * time.Second
)

// Register adds the operation that opens a region's logs to the admin API.
func (m *Manager) Register(h *api.Handlers) { api.HandleOperation(h, m.OpenRegion) }

// OpenRegion handles an api.OpenRegionRequest.
func (m *Manager) OpenRegion(ctx context.Context, op api.OpenRegionRequest, report api.Report) (api.Outcome, error) {
	if err := m.Role.CheckLeader(); err != nil {
		return api.Outcome{}, err
	}
	waiting, err := m.overrideRegion(ctx, true)
	if err != nil {
		return api.Outcome{}, err
	}
	if len(waiting) == 0 {
		return api.Outcome{}, fmt.Errorf("%w: no log of %s waits for an operator; geomq status shows why a log is closed", api.ErrRefused, op.Region)
	}
	names := strings.Join(waiting, ", ")
	steps := lifecycle.NewSteps(report, op.DryRun)
	err = steps.Do(ctx, "open the logs in a new epoch", 0, names, func(ctx context.Context, _ func(uint64)) error {
		if _, err := m.overrideRegion(ctx, false); err != nil {
			return err
		}
		return lifecycle.Until(ctx, func() bool { return m.haveOpened(waiting) })
	})
	opens := "opens"
	if op.DryRun {
		opens = "would open"
	}
	text := fmt.Sprintf("%s %s %s without the regions that do not respond, and after a large gap", op.Region, opens, names)
	return api.Outcome{Text: text}, err
}

// overrideRegion calls override on each broker of the region, and returns all streams in order.
func (m *Manager) overrideRegion(ctx context.Context, dryRun bool) ([]string, error) {
	waiting := m.override(dryRun)
	for _, peer := range m.Gossip.Nodes() {
		if !m.Role.SharesStreams() || peer.Region != m.Config.Region || peer.Name == m.Config.Node {
			continue
		}
		more, err := rpc.Call[[]string](ctx, m.Broker.Conn(), overridePrefix+peer.Name, dryRun, overrideTimeout)
		if err != nil {
			return nil, fmt.Errorf("%w: broker %s does not respond: %w", api.ErrNotReady, peer.Name, err)
		}
		waiting = append(waiting, more...)
	}
	slices.Sort(waiting)
	return slices.Compact(waiting), nil
}

// serveOverrides answers the requests of overrideRegion until ctx is cancelled. It returns at once.
func (m *Manager) serveOverrides(ctx context.Context) error {
	return rpc.Serve(ctx, m.Broker.Conn(), overridePrefix+m.Broker.Name(), rpc.InOrder, func(msg *nats.Msg, dryRun bool) {
		rpc.Reply(msg, m.override(dryRun))
	})
}

// override returns the streams that wait for an operator on this node. Unless dryRun is set, they stop waiting.
func (m *Manager) override(dryRun bool) (streams []string) {
	for _, origin := range m.Workers.Origins() {
		if !origin.needsOperator.Load() {
			continue
		}
		streams = append(streams, origin.ID.Stream())
		if !dryRun {
			origin.overridden.Store(true)
		}
	}
	return streams
}

// haveOpened reports whether the streams are open, except those that go on to wait for the regions that confirm them.
func (m *Manager) haveOpened(streams []string) bool {
	return !slices.ContainsFunc(m.Workers.Origins(), func(origin *Origin) bool {
		return slices.Contains(streams, origin.ID.Stream()) && !origin.Opened() && m.Confirmations.Required(origin.ID) == 0
	})
}
