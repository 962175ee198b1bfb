package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"geomq/geo/users"
	"geomq/internal/admin/api"
)

// maxOperationBytes limits an operation's body. It fits more than 100,000 separate offsets.
const maxOperationBytes = 4 << 20

// operation is a row of operationTable: how requests of type O are authorized and run.
type operation[O api.Operation] struct {
	role users.Role
	// run is set if the server implements the operation itself. Otherwise a feature must register a handler.
	run api.OperationHandler[O]
	// command names the operation to a caller who is refused. The default is the request's verb.
	command string
	// team applies to a team's user who lacks the role. If it is nil, such a user is refused.
	team *teamRule[O]
}

// anyOperation is an operation with any type of request.
type anyOperation interface {
	requiredRole() users.Role
	// offeredTo reports whether a caller may run at least some requests.
	offeredTo(caller) bool
	handler(*Server) http.HandlerFunc
}

func (o operation[O]) requiredRole() users.Role { return o.role }

func (o operation[O]) offeredTo(by caller) bool {
	if o.limitsToTeam(by) {
		return o.team.offered((*visible)(by.team))
	}
	return by.role.Covers(o.role)
}

// limitsToTeam reports whether the rule for teams applies to a caller.
func (o operation[O]) limitsToTeam(by caller) bool {
	return !by.role.Covers(o.role) && o.team != nil && by.team != nil
}

// handler authorizes the caller, then runs the operation or forwards it to the region that must run it. It responds with
// one JSON line per update and a final one with the outcome or error.
func (o operation[O]) handler(s *Server) http.HandlerFunc {
	var kind O
	command := cmp.Or(o.command, kind.Verb())
	if o.run == nil {
		o.run = api.Lookup[api.OperationHandler[O]](s.cfg.Handlers)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		by := callerOf(r.Context())
		asTeam := o.limitsToTeam(by)
		if reason := s.denyReason(by, o.role, command); reason != "" && !asTeam {
			api.WriteError(w, http.StatusForbidden, api.CodeForbidden, reason)
			return
		}
		op, body, err := readOperation[O](w, r)
		if err != nil {
			fail(w, err)
			return
		}
		region, err := op.In()
		if err != nil {
			fail(w, err)
			return
		}
		if add, ok := any(op).(api.AddRegionRequest); ok && add.Region == s.region() {
			region = s.otherLiveRegion()
		}
		run := func(ctx context.Context, report api.Report) (api.Outcome, error) {
			if asTeam {
				team := (*visible)(by.team)
				if err := o.team.check(team, ctx, op); err != nil {
					return api.Outcome{}, err
				}
				ctx = team.limit(ctx)
			}
			return o.run(ctx, op, report)
		}
		remote := region != "" && region != s.region() && !s.deletesWithoutOrigin(r, op, region)
		err = retryWithoutLeader(r.Context(), func() error {
			if remote {
				return s.forward(w, r, region, body)
			}
			return s.runInRegion(w, r, op, body, run)
		})
		if err != nil {
			fail(w, err)
		}
	}
}

// runInRegion runs an operation on this node, or on another node of its region if this one declines. If it returns an
// error, it has written nothing.
func (s *Server) runInRegion(w http.ResponseWriter, r *http.Request, op api.Operation, body []byte, run func(context.Context, api.Report) (api.Outcome, error)) error {
	out := newOperationStream(w, op)
	began := time.Now()
	outcome, err := s.execute(r.Context(), out, run)
	if errors.Is(err, api.ErrElsewhere) && !out.begun() && r.Header.Get(forwardHeader) == "" {
		return s.forward(w, r, s.region(), body, err)
	}
	by := callerOf(r.Context())
	if !by.node {
		if record, ok := recordOf(op, body, out.timed(), outcome.Text, err, began); ok {
			record.User, record.Region = by.name, cmp.Or(record.Region, s.region())
			s.cfg.Backend.RecordOperation(record)
		}
	}
	out.end(s.identity(outcome), err)
	return nil
}

// readOperation decodes r's body strictly, because a partly understood operation must not run.
func readOperation[O api.Operation](w http.ResponseWriter, r *http.Request) (op O, body []byte, err error) {
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxOperationBytes))
	if err != nil {
		return op, nil, fmt.Errorf("%w: cannot read the request body: %w", api.ErrBadRequest, err)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&op); err != nil {
		return op, nil, fmt.Errorf("%w: invalid %s request: %w", api.ErrBadRequest, op.Verb(), err)
	}
	return op, body, nil
}

// identity fills in the region and node that ran the operation.
func (s *Server) identity(o api.Outcome) api.Outcome {
	o.Region = s.region()
	for _, n := range s.cfg.Backend.Peers() {
		if n.Self {
			o.Node = n.Name
		}
	}
	return o
}

// execute runs an operation while writing progress and keepalives. There is no timeout; ctx is the request's context.
func (s *Server) execute(ctx context.Context, out *operationStream, do func(context.Context, api.Report) (api.Outcome, error)) (api.Outcome, error) {
	done := make(chan struct{})
	var outcome api.Outcome
	var err error
	go func() {
		defer close(done)
		outcome, err = do(ctx, out.report)
	}()
	for {
		select {
		case <-done:
			return outcome, err
		case <-out.due():
			out.write()
		}
	}
}
