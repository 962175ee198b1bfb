package delayed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/wan"
	"geomq/internal/node/messaging/delayed/machine"
)

// PeerSubject, followed by the name of a log, is the subject of requests from other regions.
const PeerSubject = "geomq.later-peer."

const (
	// peerTimeout bounds the handling of a claim or a cancellation.
	peerTimeout = 1500 * time.Millisecond
	// transitTime is what a caller adds to the timeout of the other region.
	transitTime = 500 * time.Millisecond
)

// peerRequest is a request to the leader of the log in another region. All requests are idempotent.
type peerRequest struct {
	// Decision is Commit or Drop for a forwarded client request, Cancelled to confirm a drop, or Claim to witness a claim.
	Decision schedule.Kind    `json:"word"`
	Position machine.Position `json:"place"`

	Subject     string              `json:"subject,omitempty"`     // Commit and Drop
	Fingerprint machine.Fingerprint `json:"fingerprint,omitempty"` // Cancelled
	Stored      time.Time           `json:"stored,omitzero"`       // Cancelled
	Send        machine.Send        `json:"send,omitzero"`         // Cancelled
}

func (r peerRequest) timeout() time.Duration {
	if r.Decision == schedule.Commit || r.Decision == schedule.Drop {
		return decideTimeout + peerTimeout + transitTime
	}
	return peerTimeout
}

// peerReply answers a peerRequest.
type peerReply struct {
	Failure string                    `json:"failure,omitempty"`
	Answer  *schedule.Answer          `json:"answer,omitempty"` // Commit and Drop
	Report  machine.Report            `json:"report,omitzero"`  // Cancelled
	Read    map[geo.Region]geo.Offset `json:"read,omitempty"`   // Claim: how far the witness has read each log
}

func encode(v any) []byte {
	b, _ := json.Marshal(v) // only strings, numbers and times
	return b
}

// Relay passes a request from another region to the node that leads the log, and returns the reply.
func (s *Scheduler) Relay(ctx context.Context, m *nats.Msg) []byte {
	var request peerRequest
	if err := json.Unmarshal(m.Data, &request); err != nil {
		return encode(peerReply{Failure: err.Error()})
	}
	reply, err := rpc.Call[[]byte](ctx, s.Broker.Conn(), m.Subject, m.Data, request.timeout())
	if err != nil {
		return encode(peerReply{Failure: err.Error()})
	}
	return reply
}

// reachable returns the other regions of the log that currently answer.
func (w *logWorker) reachable() []geo.Region {
	silent := w.scheduler.Regions.Silent()
	return slices.DeleteFunc(w.OtherRegions(), func(r geo.Region) bool { return slices.Contains(silent, r) })
}

func (w *logWorker) quorum() machine.Quorum {
	table, _ := w.scheduler.Regions.States()
	q := machine.Quorum{Regions: w.Regions(), Manual: w.scheduler.manualFailover()}
	for _, r := range q.Regions {
		// A forced region may send heartbeats and answer nothing else, for example because its disk hangs.
		if s := table.Of(r); s.Forced || (s.Stopped && slices.Contains(w.scheduler.Regions.Silent(), r)) {
			q.Abandoned = append(q.Abandoned, r)
		}
	}
	return q
}

func (w *logWorker) call(ctx context.Context, to geo.Region, request peerRequest) (reply peerReply, err error) {
	ctx, cancel := wan.WithTimeout(ctx, request.timeout()+transitTime, w.scheduler.Network, to)
	defer cancel()
	data, err := w.scheduler.Network.Put(ctx, to, &nats.Msg{Subject: PeerSubject + string(w.name), Data: encode(request)})
	if err == nil {
		err = json.Unmarshal(data, &reply)
	}
	if err == nil && reply.Failure != "" {
		err = errors.New(reply.Failure)
	}
	if err != nil {
		w.Logger.Debug("a request about delayed messages failed", "to", to, "request", request.Decision, "error", err)
	}
	return reply, err
}

// callAll sends a request to all reachable regions, and returns the successful replies.
func (w *logWorker) callAll(ctx context.Context, request peerRequest) map[geo.Region]peerReply {
	replies := map[geo.Region]peerReply{}
	var calls sync.WaitGroup
	var mu sync.Mutex
	for _, region := range w.reachable() {
		calls.Go(func() {
			if reply, err := w.call(ctx, region, request); err == nil {
				mu.Lock()
				defer mu.Unlock()
				replies[region] = reply
			}
		})
	}
	calls.Wait()
	return replies
}

// handlePeer executes a request. The local replicas must have been read.
func (w *logWorker) handlePeer(ctx context.Context, data []byte) (reply peerReply) {
	var request peerRequest
	err := json.Unmarshal(data, &request)
	switch {
	case err != nil:
	case request.Decision == schedule.Commit, request.Decision == schedule.Drop:
		reply.Answer = new(w.decide(ctx, request))
	case request.Decision == schedule.Cancelled:
		reply.Report, err = w.cancel(ctx, request)
	case request.Decision == schedule.Claim:
		reply.Read, err = w.witness(ctx, request.Position)
	default:
		err = fmt.Errorf("unknown request %.40q", request.Decision)
	}
	if err != nil {
		reply.Failure = err.Error()
	}
	return reply
}

// cancel ensures that this region will not publish a message or a copy of it, unless the report says that it may have.
func (w *logWorker) cancel(ctx context.Context, request peerRequest) (machine.Report, error) {
	p := request.Position
	w.mu.Lock()
	w.machine.Identify(p, request.Fingerprint, request.Stored)
	w.mu.Unlock()
	if report := w.report(p); report.Sent || report.InFlight {
		return report, nil
	}
	record := machine.NewRecord(schedule.Cancelled, p)
	record.Send = request.Send
	err := w.persist(ctx, record, func(m *machine.Machine) bool { return m.Outcome(p) != "" })
	w.mu.Lock()
	defer w.mu.Unlock()
	report := w.machine.Report(p)
	report.Sends = w.machine.Sends(request.Send.Message)
	return report, err
}

// witness records another region's claim, and returns how far each log has been read here.
func (w *logWorker) witness(ctx context.Context, claim machine.Position) (map[geo.Region]geo.Offset, error) {
	err := w.persist(ctx, machine.NewRecord(schedule.Claim, claim), func(m *machine.Machine) bool { return m.Claim(claim.Origin) >= claim.Offset })
	read := map[geo.Region]geo.Offset{}
	for _, region := range w.Regions() {
		read[region] = w.known(region)
	}
	return read, err
}

// persist appends a record and reads it back. A closed log, as in a drained region, accepts no intents either. It is then
// enough that the machine has read this log to its end, and the same fact from a replica.
func (w *logWorker) persist(ctx context.Context, r machine.Record, replicated func(*machine.Machine) bool) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	_, err := w.apply(ctx, r)
	if err != nil && whyClosed(w.Log) != "" && w.Opened() && w.await(ctx, replicated) {
		return w.readLocal(ctx)
	}
	return err
}
