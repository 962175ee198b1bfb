package apiserver

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
)

// forwardHeader marks a forwarded request, which is never forwarded again.
const forwardHeader = "Geomq-Forwarded"

// probeTimeout is how long the origin of a log may take to respond before a deletion runs without it.
const probeTimeout = 5 * time.Second

// An operation that all nodes decline is retried for leaderTimeout. That covers the transfer of a log's leadership,
// which a node notices within a second.
const (
	leaderTimeout    = 3 * time.Second
	leaderRetryDelay = 250 * time.Millisecond
)

// noLeaderError reports that every node that responded has declined an operation, so nothing was done.
type noLeaderError struct{ error }

func (e noLeaderError) Unwrap() error { return e.error }

// retryWithoutLeader calls attempt until it returns anything but a noLeaderError, or leaderTimeout has passed.
func retryWithoutLeader(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(leaderTimeout)
	for {
		err := attempt()
		if !errors.As(err, new(noLeaderError)) || time.Now().After(deadline) {
			return err
		}
		if !sys.Sleep(ctx, leaderRetryDelay) {
			return err
		}
	}
}

// elsewhere forwards r and returns true if r names another region or node.
func (s *Server) elsewhere(w http.ResponseWriter, r *http.Request) bool {
	region, node := geo.Region(r.URL.Query().Get("region")), r.URL.Query().Get("node")
	self := s.identity(api.Outcome{})
	if region == "" {
		region = self.Region
	}
	if region == self.Region && (node == "" || node == self.Node) {
		return false
	}
	if err := s.forward(w, r, region, nil); err != nil {
		fail(w, err)
	}
	return true
}

// forward sends r to the nodes of region in turn until one accepts it, and relays the response. If it returns an
// error, it has written nothing. body is r's body, already read. declined is why this node, if it is in region, did not
// handle r.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, region geo.Region, body []byte, declined ...error) error {
	if r.Header.Get(forwardHeader) != "" {
		return fmt.Errorf("%w: this request for %s was already forwarded to a node of %s and cannot be forwarded again; try again",
			api.ErrElsewhere, region, s.region())
	}
	reasons := declined
	accepted := false // a node may have accepted it without responding
	node := r.URL.Query().Get("node")
	for _, n := range s.nodesOf(region) {
		if node != "" && n.Name != node {
			continue
		}
		response, err := s.relay(r, n, body)
		if err != nil {
			reasons = append(reasons, err)
			accepted = accepted || !notAccepted(err)
			continue
		}
		defer response.Body.Close()
		if r.Method == http.MethodPost && response.Header.Get("Content-Type") == operationContentType {
			copyOperation(w, response, n)
		} else {
			copyResponse(w, response)
		}
		return nil
	}
	return s.forwardError(r.Method, region, reasons, accepted)
}

// deletesWithoutOrigin reports whether op is a purge or a deletion that this region runs in place of the log's origin. It
// does if it has a replica, and the origin has left the log or does not respond.
func (s *Server) deletesWithoutOrigin(r *http.Request, op api.Operation, origin geo.Region) bool {
	var stream string
	switch op := op.(type) {
	case api.PurgeRequest:
		stream = op.Log
	case api.DeleteRequest:
		stream = op.Log
	default:
		return false
	}
	id, _ := geo.ParseCommitLog(stream) // op.In has validated it
	logs := s.cfg.Backend.Local().Logs
	at := slices.IndexFunc(logs, func(l api.Log) bool { return l.Log == id.Log && l.Origin == origin })
	if at < 0 {
		return false
	}
	forwarded := r.Header.Get(forwardHeader) != "" // by another node of this region, which has decided
	return logs[at].NoOrigin || forwarded || !s.responds(r.Context(), origin)
}

// responds reports whether any node of a region answers a request within probeTimeout. A frozen node still accepts
// connections.
func (s *Server) responds(ctx context.Context, region geo.Region) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	nodes := s.nodesOf(region)
	answers := make(chan bool, len(nodes))
	for _, n := range nodes {
		go func() { answers <- s.probe(ctx, n) == nil }()
	}
	for range nodes {
		if <-answers {
			return true
		}
	}
	return false
}

// probe returns nil if a node sends any response.
func (s *Server) probe(ctx context.Context, n api.Node) error {
	client, err := s.peers.client(n)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, client.URL()+"/healthz", nil)
	if err != nil {
		return err
	}
	response, err := s.peers.of(n.Region).Do(request)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// forwardError returns the error for a request that no node of region answered. An operation that reached no node is
// refused; one that did may be partly applied.
func (s *Server) forwardError(method string, region geo.Region, reasons []error, accepted bool) error {
	if known := s.regions(); len(known) > 0 && !slices.Contains(known, region) {
		return api.NoRegion(region, known)
	}
	var texts []string
	for _, reason := range reasons {
		texts = append(texts, peerErrorText(reason))
	}
	why := strings.Join(texts, "; ")
	if why == "" {
		why = "none is known; they may all be stopped or unreachable"
	}
	switch {
	case method != http.MethodPost:
		return fmt.Errorf("%w: no node of %s responds: %s; see geomq region ls", api.ErrNotReady, region, why)
	case accepted:
		return fmt.Errorf("%w: no node of %s reported the result of the operation, so it may be partly applied: %s; run it again when a node responds (geomq region ls)", api.ErrNotReady, region, why)
	case slices.ContainsFunc(reasons, func(err error) bool { return errors.Is(err, api.ErrElsewhere) }):
		return noLeaderError{fmt.Errorf("%w: no node of %s can run the operation now: %s. Nothing was done. If the master has just failed, a new one is elected within seconds: try again then", api.ErrRefused, region, why)}
	}
	return fmt.Errorf("%w: no node of %s accepted the operation: %s. Nothing was done; run it again when a node responds (geomq region ls)", api.ErrRefused, region, why)
}

// peerErrorText formats err without the advice meant for command-line users.
func peerErrorText(err error) string {
	var unreachable *apiclient.UnreachableError
	if errors.As(err, &unreachable) && errors.Is(err, syscall.ECONNREFUSED) {
		return "connection refused at " + unreachable.URL
	}
	return err.Error()
}

// notAccepted reports whether err proves that the node did not start on the request.
func notAccepted(err error) bool {
	if errors.Is(err, api.ErrElsewhere) {
		return true
	}
	var opErr *net.OpError
	return errors.As(err, &opErr) && opErr.Op == "dial"
}

// regions returns the names of all configured or seen regions.
func (s *Server) regions() (names []geo.Region) {
	for _, r := range s.cfg.Backend.Regions() {
		names = append(names, r.Name)
	}
	for _, n := range s.cfg.Backend.Peers() {
		names = append(names, n.Region)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// nodesOf lists the other nodes of region, live ones first.
func (s *Server) nodesOf(region geo.Region) []api.Node {
	var alive, unreachable []api.Node
	for _, n := range s.cfg.Backend.Peers() {
		switch {
		case n.Self || n.Region != region || n.Admin == "":
		case n.Answering:
			alive = append(alive, n)
		default:
			unreachable = append(unreachable, n)
		}
	}
	return append(alive, unreachable...)
}

// otherLiveRegion returns another configured region with a live node, or "".
func (s *Server) otherLiveRegion() geo.Region {
	for _, r := range s.cfg.Backend.Regions() {
		responses := func(n api.Node) bool { return n.Answering }
		if r.Configured && r.Name != s.region() && slices.ContainsFunc(s.nodesOf(r.Name), responses) {
			return r.Name
		}
	}
	return ""
}

// relay sends r to n. After an error, another node may be tried.
func (s *Server) relay(r *http.Request, n api.Node, body []byte) (*http.Response, error) {
	client, err := s.peers.client(n)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(r.Context(), r.Method, client.URL()+r.URL.RequestURI(), bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	for _, name := range []string{"Content-Type", api.OperationHeader} {
		if value := r.Header.Get(name); value != "" {
			request.Header.Set(name, value)
		}
	}
	request.Header.Set(forwardHeader, "1")
	request.Header.Set(api.UserHeader, callerOf(r.Context()).name)
	limited := r.Method != http.MethodPost && visibleTo(r) != nil
	if limited {
		request.Header.Set(teamHeader, "1")
	}
	response, err := s.peers.of(n.Region).Do(request)
	if err != nil {
		return nil, &apiclient.UnreachableError{URL: client.URL(), Err: apiclient.UnwrapURL(err)}
	}
	if limited && response.StatusCode == http.StatusOK && response.Header.Get(teamHeader) == "" {
		response.Body.Close()
		return nil, fmt.Errorf("%s does not limit this user to a team; give it the same users file", n.Name)
	}
	if response.StatusCode == http.StatusMisdirectedRequest {
		defer response.Body.Close()
		return nil, apiclient.ResponseError(client, response)
	}
	return response, nil
}

// copyResponse relays a response without buffering.
func copyResponse(w http.ResponseWriter, response *http.Response) {
	w.Header().Set("Content-Type", response.Header.Get("Content-Type"))
	w.WriteHeader(response.StatusCode)
	out := http.NewResponseController(w)
	buf := make([]byte, 32<<10)
	for {
		n, err := response.Body.Read(buf)
		out.SetWriteDeadline(time.Now().Add(2 * api.WriteTimeout))
		if _, failed := w.Write(buf[:n]); failed != nil || out.Flush() != nil {
			return // the client has disconnected
		}
		if err == io.EOF {
			return
		}
		if err != nil { // a truncated response must not look complete
			panic(http.ErrAbortHandler)
		}
	}
}

// copyOperation relays the response of an operation that n runs, line by line. If n fails, it ends the response with an
// error that names n, because the client would attribute a broken connection to this node.
func copyOperation(w http.ResponseWriter, response *http.Response, n api.Node) {
	w.Header().Set("Content-Type", operationContentType)
	out := http.NewResponseController(w)
	lines := bufio.NewReader(response.Body)
	for {
		line, err := lines.ReadBytes('\n')
		out.SetWriteDeadline(time.Now().Add(2 * api.WriteTimeout))
		if err != nil && err != io.EOF {
			message := fmt.Sprintf("node %s of %s stopped responding while it ran the operation, which may be partly applied: %v; see geomq region ls, and run it again if necessary", n.Name, n.Region, err)
			_ = json.NewEncoder(w).Encode(api.OperationLine{Error: &api.ErrorText{Code: api.CodeNotReady, Message: message}}) // the client may be gone
			return
		}
		if _, failed := w.Write(line); failed != nil || out.Flush() != nil {
			return // the client has disconnected
		}
		if err == io.EOF {
			return
		}
	}
}

// region returns this node's region. It prefers gossip, because Local queries the broker.
func (s *Server) region() geo.Region {
	for _, n := range s.cfg.Backend.Peers() {
		if n.Self {
			return n.Region
		}
	}
	return s.cfg.Backend.Local().Region
}
