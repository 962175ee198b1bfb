package deadletters

import (
	"context"
	"fmt"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Source returns the log whose dead letters are stored in dead.
func Source(dead geo.LogName) geo.LogName {
	log, _ := dead.CutDeadLetter()
	return log
}

// Retries returns the settings with which g consumes retried dead letters from the log dead, or nil
// if it does not.
func (l *Logs) Retries(dead *configs.Log, g *group.Definition) *group.Definition {
	if !IsLog(dead) || g.Consumes(dead.Topics) {
		return nil
	}
	cfg, source := l.now(), Source(dead.Name)
	if !slices.ContainsFunc(cfg.Logs, func(log configs.Log) bool { return log.Name == source && g.MayDeadLetter(source, log.Topics) }) {
		return nil
	}
	return g.Retry(source, cfg.Region)
}

// Retry queues this region's matching dead letters of g for g alone, and deletes them. After a crash in
// between they are still listed, and a second call within the dedupe window queues no duplicates.
func Retry(ctx context.Context, k *Store, s lifecycle.Steps, g *group.Definition, filter api.LetterFilter) (uint64, error) {
	return k.resendAll(ctx, s, g.Name, resender{
		step: "retry the dead letters in %s", reason: "retried", filter: filter,
		plan: func(log *logs.Log, _ []api.DeadLetter) (string, error) {
			if k.Logs.Retries(&log.Config, g) == nil {
				return "", fmt.Errorf("%w: group %s has no consumer for retries on %s; use geomq group dead-letters republish", api.ErrRefused, g.Name, log.ID)
			}
			return fmt.Sprintf("for group %s only; members that read single origins must also fetch from %s", g.Name, log.ID.Log), nil
		},
		send: func(ctx context.Context, log *logs.Log, l api.DeadLetter) error {
			e, err := log.Stored().Entry(ctx, l.Offset)
			if err != nil {
				return err
			}
			block, body := unpack(&e)
			lines := [][2]string{{entry.MessageID, fmt.Sprintf("%s/%d", l.Log, l.Offset)}, {headerFrom, l.From}, {headerSubject, l.Subject}}
			header := headerWith(block, append(lines, producersID(block)...))
			if len(header) > maxHeaderBytes {
				return fmt.Errorf("%w: its headers are too large for a retry; use geomq group dead-letters republish", api.ErrRefused)
			}
			return k.Writer.Publish(ctx, log, letterSubject(g.RetryPrefix(Source(log.ID.Log), k.Config.Region), l.Subject), header, body)
		},
	})
}
