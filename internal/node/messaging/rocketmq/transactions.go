package rocketmq

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// register subscribes to the transaction checks of a producer group.
func (p *producer) register(name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checks[name] != nil {
		return nil
	}
	if name == "" || len(name) > 2*maxName || len(p.checks) >= maxProducers {
		return fmt.Errorf("a connection can have %d producer groups, with names of 1 to %d bytes", maxProducers, 2*maxName)
	}
	checks, err := p.session.nc.QueueSubscribe(schedule.CheckSubject(namePart(name)), "geomq", func(m *nats.Msg) { p.check(name, m.Data) })
	if err != nil {
		return err
	}
	if p.checks == nil {
		p.checks = map[string]*nats.Subscription{}
	}
	p.checks[name] = checks
	return checks.SetPendingLimits(maxRequests, maxRequestBody) // a dropped check is repeated
}

func (p *producer) unregister(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if checks := p.checks[name]; checks != nil {
		_ = checks.Unsubscribe() // fails only if the session is closed
		delete(p.checks, name)
	}
}

func (p *producer) close() {
	for name := range p.checks {
		p.unregister(name)
	}
}

// check forwards a transaction check to the client, which responds with a request to end the transaction. If anything
// fails, the check is repeated.
func (p *producer) check(producerGroup string, data []byte) {
	var check client.TransactionCheck
	if json.Unmarshal(data, &check) != nil || p.congested() {
		return
	}
	pending := parseHandle(check.Message + "/" + schedule.Before + check.Subject)
	log, err := geo.ParseCommitLog(pending.Stream)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, requestTimeout)
	defer cancel()
	e, err := p.node.Entry(ctx, log, pending.Offset)
	if err != nil {
		return
	}
	// Any client of the user can publish a check, and Entry reads every log. The entry must therefore be a pending
	// message to a subject that the user may publish to.
	subject, isPending := schedule.Subject(string(e.Subject))
	if !isPending || subject != check.Subject || !p.session.team().Publishes(subject) {
		return
	}
	header := parseHeader(nil, string(e.Header))
	if check.ID == "" || header.get(entry.MessageID) != check.ID || header.get(schedule.Producer) != namePart(producerGroup) {
		return
	}
	name, _ := splitSubject(check.Subject)
	m := fromLog(topic{name: name}, &stored{pending.Stream, uint64(pending.Offset), e.When(), check.Subject, header, e.Body})
	m.StoreHost = p.local
	m.Properties["PGROUP"] = producerGroup
	m.Properties["TRANSACTION_CHECK_TIMES"] = itoa(check.Times + 1)
	m.Properties[propertyTransaction] = "true"
	p.write(&remoting.Command{Code: remoting.CheckTransaction, Flag: remoting.FlagOneway, Body: m.Append(nil), Fields: remoting.Fields{
		"topic": name, "transactionId": handleOf(pending), "tranStateTableOffset": itoa(pending.Offset), "commitLogOffset": itoa(m.Location),
		"msgId": m.Properties[propertyID], "offsetMsgId": remoting.OffsetID(p.local, m.Location),
	}})
}

func (p *producer) endTransaction(req *request) *remoting.Command {
	// The request is one-way, and its client may already have left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), requestTimeout)
	defer cancel()
	var err error
	pending := parseHandle(req.Fields["transactionId"])
	if refusal := p.checkPending(pending); refusal != nil {
		return refusal
	}
	switch req.Fields.Int("commitOrRollback") {
	case remoting.TransactionDone:
		err = p.session.producer.Commit(ctx, pending)
	case remoting.TransactionUndo:
		err = p.session.producer.Drop(ctx, pending)
	}
	if errors.Is(err, client.ErrTooLate) { // after other errors, the producer gets a check
		p.server.cfg.Log.Warn("a RocketMQ transaction could not end as its producer requested", "producer_group", req.Fields["producerGroup"], "error", err)
	}
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	return success(nil)
}

// recall drops a delayed message. Package delayed also drops its other sends.
func (p *producer) recall(req *request) *remoting.Command {
	decoded, _ := base64.URLEncoding.DecodeString(req.Fields["recallHandle"]) // Drop rejects an invalid handle
	handle := string(decoded[strings.LastIndexByte(string(decoded), ' ')+1:])
	pending := parseHandle(handle)
	if refusal := p.checkPending(pending); refusal != nil {
		return refusal
	}
	ctx, cancel := context.WithTimeout(p.ctx, sendTimeout)
	defer cancel()
	if err := p.session.producer.Drop(ctx, pending); err != nil {
		return failure(remoting.SystemError, "cannot recall the message in %s: %v", p.server.region, err)
	}
	return success(remoting.Fields{"msgId": handle})
}

// checkPending refuses to commit or drop a message to a subject that the user may not publish to. The broker would
// refuse too, but with "no responders", which is retried until the timeout.
func (p *producer) checkPending(pending client.Ack) (refusal *remoting.Command) {
	subject := strings.TrimPrefix(pending.Subject, schedule.Before)
	if !p.session.team().Publishes(subject) {
		return failure(remoting.NoPermission, "user %s may not publish to %q; add the topic to the team's publish list in the users file", p.session.user, subject)
	}
	return nil
}
