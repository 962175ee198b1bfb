package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"geomq/geo/users"
)

// maxOperationBytes limits an operation's body. It fits more than 100,000 separate offsets.
const maxOperationBytes = 4 << 20

// pathOf returns the URL path for a verb.
func pathOf(verb string) string { return operationPath + strings.ReplaceAll(verb, " ", "/") }

// commands has the commands whose names differ from the verbs of their operations.
var commands = map[string]string{
	BackupDoneRequest{}.Verb():    "backup",
	PublishRequest{}.Verb():       "publishing through the admin API",
	DropDelayedRequest{}.Verb():   "delayed drop",
	DropDeadRequest{}.Verb():      "group dead-letters drop",
	RetryDeadRequest{}.Verb():     "group dead-letters retry",
	RepublishDeadRequest{}.Verb(): "group dead-letters republish",
}

// serveOperation checks the caller's role, then runs the operation with do or forwards it to the region that must run it.
// It responds with one JSON line per update and a final one with the outcome or error.
func serveOperation[O Operation](s *Server, needed users.Role, do func(Operator, context.Context, O, Report) (Outcome, error)) http.HandlerFunc {
	var kind O
	s.needs[pathOf(kind.Verb())] = needed
	return func(w http.ResponseWriter, r *http.Request) {
		by := callerOf(r.Context())
		_, forTeams := any(kind).(teamOperation)
		asTeam := !by.role.Covers(needed) && forTeams && by.team != nil
		if reason := s.denyReason(by, needed, cmp.Or(commands[kind.Verb()], kind.Verb())); reason != "" && !asTeam {
			writeError(w, http.StatusForbidden, codeForbidden, reason)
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
		if add, ok := any(op).(AddRegionRequest); ok && add.Region == s.region() {
			region = s.otherLiveRegion()
		}
		run := func(ctx context.Context, operator Operator, report Report) (Outcome, error) {
			if asTeam {
				team := (*visible)(by.team)
				if err := any(op).(teamOperation).checkTeam(ctx, s.cfg.Backend, team); err != nil {
					return Outcome{}, err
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
func (s *Server) runInRegion(w http.ResponseWriter, r *http.Request, op Operation, body []byte, run func(context.Context, Operator, Report) (Outcome, error)) error {
	operator, ok := s.cfg.Backend.(Operator)
	if !ok {
		return fmt.Errorf("%w: this node does not accept operations", ErrNotReady)
	}
	out := newOperationStream(w, op)
	began := time.Now()
	outcome, err := s.execute(r.Context(), out, func(ctx context.Context, report Report) (Outcome, error) {
		return run(ctx, operator, report)
	})
	if errors.Is(err, ErrElsewhere) && !out.begun() && r.Header.Get(forwardHeader) == "" {
		return s.tryForward(w, r, s.region(), body, err)
	}
	by := callerOf(r.Context())
	if service, ok := operator.(AuditService); ok && !by.node {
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
	errNoBuckets  = fmt.Errorf("%w: this node does not manage multi-region buckets", ErrNotReady)
	errNoDrainer  = fmt.Errorf("%w: this node's broker can't be drained", ErrNotReady)
	errNoGroups   = fmt.Errorf("%w: this node does not manage consumer groups", ErrNotReady)
	errNoRetirer  = fmt.Errorf("%w: this node cannot retire logs", ErrNotReady)
	errNoMigrator = fmt.Errorf("%w: this node cannot migrate streams", ErrNotReady)
)

// ifImplements adapts a method of the optional interface K for serveOperation. It returns unsupported if the Operator is
// not a K.
func ifImplements[K any, O Operation](unsupported error, do func(K, context.Context, O, Report) (Outcome, error)) func(Operator, context.Context, O, Report) (Outcome, error) {
	return func(operator Operator, ctx context.Context, op O, report Report) (Outcome, error) {
		if impl, ok := operator.(K); ok {
			return do(impl, ctx, op, report)
		}
		return Outcome{}, unsupported
	}
}

// readOperation decodes r's body strictly, because a partly understood operation must not run.
func readOperation[O Operation](w http.ResponseWriter, r *http.Request) (op O, body []byte, err error) {
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxOperationBytes))
	if err != nil {
		return op, nil, fmt.Errorf("%w: cannot read the request body: %w", ErrBadRequest, err)
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&op); err != nil {
		return op, nil, fmt.Errorf("%w: invalid %s request: %w", ErrBadRequest, op.Verb(), err)
	}
	return op, body, nil
}

// identity fills in the region and node that ran the operation.
func (s *Server) identity(o Outcome) Outcome {
	o.Region = s.region()
	for _, n := range s.cfg.Backend.Peers() {
		if n.Self {
			o.Node = n.Name
		}
	}
	return o
}

// execute runs an operation while writing progress and keepalives. There is no timeout; ctx is the request's context.
func (s *Server) execute(ctx context.Context, out *operationStream, do func(context.Context, Report) (Outcome, error)) (Outcome, error) {
	done := make(chan struct{})
	var outcome Outcome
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
