package apiserver

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/admin/assess"
)

// All returns the merged Status of all nodes that respond within the peer timeout. A link runs on only one node of a
// region, so every node is queried, including both processes of a duplicate node.
func (s *Server) All(ctx context.Context) api.Status {
	own, peers := s.local(), s.cfg.Backend.Peers()
	var others []api.Node
	for _, n := range peers {
		if !n.Self && (n.Region != own.Region || n.Name != own.Node) {
			others = append(others, n)
		}
	}
	timeout := s.cfg.peerTimeoutFor(len(own.Logs))
	responses := queryAll(ctx, timeout, others, s.query)
	responses = append(responses, queryAll(ctx, timeout, assess.UnqueriedDuplicates(own, peers, responses), s.query)...)
	out := assess.Merge(own, peers, responses)
	out.Verdict = assess.Assess(out)
	assess.CountLags(&out) // after Assess, which uses only the lags that links report
	return out
}

// queryAll queries the nodes concurrently, with a shared timeout.
func queryAll[T any](ctx context.Context, timeout time.Duration, nodes []api.Node, query func(context.Context, api.Node) T) []T {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	responses := make([]T, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { responses[i] = query(ctx, n) })
	}
	wg.Wait()
	return responses
}

func (s *Server) query(ctx context.Context, n api.Node) assess.Response {
	client, err := s.peers.client(n)
	if err != nil {
		return assess.Response{Node: n, Err: err, Reason: peerErrorText(err)}
	}
	start := time.Now()
	status, err := client.Status(ctx, api.ScopeLocal)
	if err == nil && status.Region != n.Region {
		err = &apiclient.ForeignError{URL: n.Admin, Reason: "it is in region " + string(status.Region) + " where " + string(n.Region) + " was expected"}
	}
	response := assess.Response{Node: n, Status: status, Err: err}
	if err != nil {
		response.Reason = peerErrorText(err)
		response.Quiet = ctx.Err() != nil && s.quiet(n.Region, start)
	}
	return response
}

// quiet reports whether this node has links from region and none has received a heartbeat since the given
// time.
func (s *Server) quiet(region geo.Region, since time.Time) (quiet bool) {
	for _, l := range s.cfg.Backend.Links() {
		if l.From != region {
			continue
		}
		if quiet = l.LastHeartbeat.Before(since); !quiet {
			break
		}
	}
	return quiet
}
