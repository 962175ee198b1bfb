package tenants

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// Rights are checked when a request arrives. A push consumer and a waiting pull request need no further request, so they
// would keep delivering after the team has lost the right to read the log. Its consumers on that log are therefore paused.
// Deleting them would lose their positions to a mistake in the users file.

// revokedUntil is the end of such a pause, and distinguishes it from one that a client has requested.
var revokedUntil = time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC)

// pauseRevoked pauses the consumers that this broker hosts on logs which their teams may not read, and resumes those whose
// teams have regained the right.
func (t *Teams) pauseRevoked() error {
	if len(t.Names()) == 0 {
		return nil
	}
	hosted, err := t.server().Jsz(&server.JSzOptions{Account: datadir.AppAccount, Streams: true, Consumer: true, Config: true})
	if err != nil {
		return fmt.Errorf("list the consumers of teams: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	var errs []error
	for _, account := range hosted.AccountDetails {
		for _, stream := range account.Streams {
			for _, consumer := range stream.Consumer {
				if IsInternal(stream.Name) && consumer != nil && consumer.Config != nil {
					errs = append(errs, t.updatePause(ctx, consumer))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// updatePause pauses or resumes a consumer on a log, if its team's rights require that.
func (t *Teams) updatePause(ctx context.Context, c *server.ConsumerInfo) error {
	name, _, ofTeam := strings.Cut(c.Name, "@")
	team, known := t.of(name)
	if !ofTeam || !known {
		return nil // a removed team has no connections
	}
	revoked := !team.reads(c.Stream)
	paused := c.Config.PauseUntil != nil && c.Config.PauseUntil.Equal(revokedUntil)
	if revoked == paused {
		return nil
	}
	var request server.JSApiConsumerPauseRequest
	if revoked {
		request.PauseUntil = revokedUntil
	}
	err := t.own.api.Call(ctx, "CONSUMER.PAUSE."+c.Stream+"."+c.Name, request, nil)
	if err != nil && !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		return fmt.Errorf("apply the rights of team %s to its consumer %s on %s: %w", name, c.Name, c.Stream, err)
	}
	return nil
}
