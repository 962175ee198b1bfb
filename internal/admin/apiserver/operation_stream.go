package apiserver

import (
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"geomq/internal/admin/api"
)

const (
	// progressInterval is the minimum time between progress updates. keepaliveInterval is the maximum time between
	// lines.
	progressInterval  = 100 * time.Millisecond
	keepaliveInterval = 2 * time.Second
)

const operationContentType = "application/x-ndjson"

// operationStream writes an operation's response. Only report may be called concurrently with the other methods.
type operationStream struct {
	w     http.ResponseWriter
	lines *json.Encoder
	op    api.Operation
	wrote bool
	last  time.Time

	mu     sync.Mutex // guards the fields below
	steps  []api.Step // the latest state of each step, in order of first report
	unsent []int      // indexes of steps with unsent updates
	began  map[string]time.Time
}

func newOperationStream(w http.ResponseWriter, op api.Operation) *operationStream {
	return &operationStream{w: w, lines: json.NewEncoder(w), op: op, last: time.Now()}
}

// report is the operation's Report function.
func (o *operationStream) report(s api.Step) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := slices.IndexFunc(o.steps, func(have api.Step) bool { return have.Name == s.Name })
	if at < 0 {
		at = len(o.steps)
		o.steps = append(o.steps, s)
	}
	switch began, ran := o.began[s.Name]; {
	case s.State == api.StepRunning && !ran:
		if o.began == nil {
			o.began = map[string]time.Time{}
		}
		o.began[s.Name] = time.Now()
	case ran && (s.State == api.StepDone || s.State == api.StepFailed):
		s.Seconds = seconds(began)
	}
	o.steps[at] = s
	if !slices.Contains(o.unsent, at) {
		o.unsent = append(o.unsent, at)
	}
}

// takeUpdates returns the steps with unsent updates.
func (o *operationStream) takeUpdates() []api.Step {
	o.mu.Lock()
	defer o.mu.Unlock()
	var updates []api.Step
	for _, at := range o.unsent {
		updates = append(updates, o.steps[at])
	}
	o.unsent = nil
	return updates
}

// timed returns the steps with their durations, including that of an interrupted step.
func (o *operationStream) timed() []api.Step {
	o.mu.Lock()
	defer o.mu.Unlock()
	steps := slices.Clone(o.steps)
	for i := range steps {
		if began, ran := o.began[steps[i].Name]; ran && steps[i].State == api.StepRunning {
			steps[i].Seconds = seconds(began)
		}
	}
	return steps
}

// seconds returns the time since then, rounded up to a millisecond.
func seconds(then time.Time) float64 { return math.Ceil(time.Since(then).Seconds()*1000) / 1000 }

// due fires when write should be called.
func (o *operationStream) due() <-chan time.Time { return time.After(progressInterval) }

// begun reports whether anything has been written or reported.
func (o *operationStream) begun() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.wrote || len(o.steps) > 0
}

// write sends pending updates, or a keepalive if one is due.
func (o *operationStream) write() {
	updates := o.takeUpdates()
	for i := range updates {
		o.line(api.OperationLine{Step: &updates[i]})
	}
	if len(updates) == 0 && time.Since(o.last) >= keepaliveInterval {
		o.line(api.OperationLine{})
	}
}

func (o *operationStream) line(l api.OperationLine) {
	if !o.wrote {
		o.w.Header().Set("Content-Type", operationContentType)
	}
	o.wrote, o.last = true, time.Now()
	out := http.NewResponseController(o.w)
	out.SetWriteDeadline(time.Now().Add(2 * api.WriteTimeout))
	if o.lines.Encode(l) == nil { // on error the client has disconnected, which cancels the operation
		out.Flush()
	}
}

// end writes the last line. An operation that failed before its first step gets a plain error response.
func (o *operationStream) end(outcome api.Outcome, err error) {
	if err != nil && !o.begun() {
		fail(o.w, err)
		return
	}
	o.write()
	if err != nil {
		_, code := classify(err)
		o.line(api.OperationLine{Error: &api.ErrorText{Code: code, Message: err.Error()}})
		return
	}
	outcome.Verb = api.CommandOf(o.op)
	outcome.DryRun = o.op.Dry()
	outcome.Steps = append([]api.Step{}, o.steps...)
	o.line(api.OperationLine{Outcome: &outcome})
}
