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

// commands has the commands whose names differ from the verbs of their operations.
var commands = map[string]string{
	api.BackupDoneRequest{}.Verb():    "backup",
	api.PublishRequest{}.Verb():       "publishing through the admin API",
	api.DropDelayedRequest{}.Verb():   "delayed drop",
	api.DropDeadRequest{}.Verb():      "group dead-letters drop",
	api.RetryDeadRequest{}.Verb():     "group dead-letters retry",
	api.RepublishDeadRequest{}.Verb(): "group dead-letters republish",
}

// serveOperation checks the caller's role, then runs the operation with do or forwards it to the region that must run it.
// It responds with one JSON line per update and a final one with the outcome or error.
func serveOperation[O api.Operation](s *Server, needed users.Role, do func(api.Operator, context.Context, O, api.Report) (api.Outcome, error)) http.HandlerFunc {
	var kind O
	s.needs[api.PathOf(kind.Verb())] = needed
	return func(w http.ResponseWriter, r *http.Request) {
		by := callerOf(r.Context())
		asTeam := !by.role.Covers(needed) && isTeamOperation(kind) && by.team != nil
		if reason := s.denyReason(by, needed, cmp.Or(commands[kind.Verb()], kind.Verb())); reason != "" && !asTeam {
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
		run := func(ctx context.Context, operator api.Operator, report api.Report) (api.Outcome, error) {
			if asTeam {
				team := (*visible)(by.team)
				if err := team.checkOperation(ctx, s.cfg.Backend, op); err != nil {
					return api.Outcome{}, err
				}
				ctx = team.limit(ctx)
			}
			return do(operator, ctx, op, report)
		}
		remote := region != "" && region != s.region() && !s.deletesWithoutOrigin(r, op, region)
		err = retryWithoutLeader(r.Context(), func() error {
			if remote {
				return s.tryForward(w, r, region, body)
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
func (s *Server) runInRegion(w http.ResponseWriter, r *http.Request, op api.Operation, body []byte, run func(context.Context, api.Operator, api.Report) (api.Outcome, error)) error {
	operator, ok := s.cfg.Backend.(api.Operator)
	if !ok {
		return fmt.Errorf("%w: this node does not accept operations", api.ErrNotReady)
	}
	out := newOperationStream(w, op)
	began := time.Now()
	outcome, err := s.execute(r.Context(), out, func(ctx context.Context, report api.Report) (api.Outcome, error) {
		return run(ctx, operator, report)
	})
	if errors.Is(err, api.ErrElsewhere) && !out.begun() && r.Header.Get(forwardHeader) == "" {
		return s.tryForward(w, r, s.region(), body, err)
	}
	by := callerOf(r.Context())
	if service, ok := operator.(api.AuditService); ok && !by.node {
		if record, ok := recordOf(op, body, out.timed(), outcome.Text, err, began); ok {
			record.User, record.Region = by.name, cmp.Or(record.Region, s.region())
			service.KeepOrder(record)
		}
	}
	out.end(s.identity(outcome), err)
	return nil
}

// Errors for optional interfaces that the Backend does not implement.
var (
	errNoBuckets  = fmt.Errorf("%w: this node does not manage multi-region buckets", api.ErrNotReady)
	errNoDrainer  = fmt.Errorf("%w: this node's broker can't be drained", api.ErrNotReady)
	errNoGroups   = fmt.Errorf("%w: this node does not manage consumer groups", api.ErrNotReady)
	errNoRetirer  = fmt.Errorf("%w: this node cannot retire logs", api.ErrNotReady)
	errNoMigrator = fmt.Errorf("%w: this node cannot migrate streams", api.ErrNotReady)
)

// ifImplements adapts a method of the optional interface K for serveOperation. It returns unsupported if the Operator is
// not a K.
func ifImplements[K any, O api.Operation](unsupported error, do func(K, context.Context, O, api.Report) (api.Outcome, error)) func(api.Operator, context.Context, O, api.Report) (api.Outcome, error) {
	return func(operator api.Operator, ctx context.Context, op O, report api.Report) (api.Outcome, error) {
		if impl, ok := operator.(K); ok {
			return do(impl, ctx, op, report)
		}
		return api.Outcome{}, unsupported
	}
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

func servePromote(s *Server, needed users.Role) http.HandlerFunc {
	return serveOperation(s, needed, func(o api.Operator, ctx context.Context, op api.PromoteRequest, report api.Report) (api.Outcome, error) {
		p, ok := o.(api.Promoter)
		if !ok {
			return api.Outcome{}, fmt.Errorf("%w: the nodes of %s do not elect a master", api.ErrRefused, op.Region)
		}
		return p.Promote(ctx, op, report)
	})
}
