// Package deadletters keeps what consumer groups give up. It goes into a log of its own: for ORDERS
// that is ORDERS-DLQ, and its topics take dead-letters.ORDERS.>. Each region writes its own there, as
// in any log, and all regions have them.
package deadletters

import (
	"context"

	"geomq/configs"
	"geomq/geo"
	"geomq/node/logs"
	"geomq/node/steps"
)

// Keeper writes the dead letters of a region, lists them and publishes them again.
type Keeper struct {
	Config *configs.Config
	Made   *Logs
	Writer Writer

	// Logs are all that the node has.
	Logs func() []*logs.Log
	// Silent are the regions that don't answer.
	Silent func() []geo.Region
	// Full says why the region can't have so many logs more, or nothing.
	Full func(more int) string
}

// Writer changes the region's own logs, as a person's orders do.
type Writer interface {
	// Open refuses with a reason where this node can't change the log now.
	Open(log *logs.Log) error
	// Publish brings an entry into a log as any client does.
	Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) error
	// Erase deletes entries in all regions.
	Erase(ctx context.Context, s steps.Steps, log *logs.Log, reason string, gone geo.Ranges) error
}

// Log is this region's log for what groups give up of log, nil if there is none.
func (k *Keeper) Log(log geo.LogName) *logs.Log {
	for _, d := range k.Logs() {
		if d.IsOrigin() && d.ID.Log == log+Suffix && takes(&d.Config, log) {
			return d
		}
	}
	return nil
}
