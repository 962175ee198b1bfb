package node

import (
	"context"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/node/logs"
	"geomq/node/steps"
)

// groupRegions are regions as consumer groups want to know them.
type groupRegions struct{ node *Node }

func (r groupRegions) Standings() (states.Table, <-chan struct{}) { return r.node.decisions.Now() }
func (r groupRegions) Silent() []geo.Region                       { return r.node.regions.Silent() }
func (r groupRegions) Learn(ctx context.Context)                  { r.node.regions.Learn(ctx) }

// groupWriter are the orders that consumer groups need.
type groupWriter struct{ node *Node }

func (o groupWriter) Open(log *logs.Log) error {
	_, err := o.node.ledger.Own(log.ID.Stream())
	return err
}

func (o groupWriter) Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) error {
	_, err := o.node.ledger.Publish(ctx, log, subject, header, body)
	return err
}

func (o groupWriter) Erase(ctx context.Context, s steps.Steps, log *logs.Log, reason string, gone geo.Ranges) error {
	return o.node.ledger.Erase(ctx, s, log, reason, gone)
}
