package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/jserr"
	"geomq/internal/logstream"
	"geomq/internal/sys"
)

// Listing streams is retried: after another broker of the region fails, a broker waits 4 s for it, or does not reply
// until a new leader is elected.
const (
	listTimeout    = 5 * time.Second
	listRetryDelay = time.Second
	listAttempts   = 3
)

// listStreams returns the streams of a region.
func listStreams(ctx context.Context, js jetstream.JetStream) ([]*jetstream.StreamInfo, error) {
	for try := 1; ; try++ {
		attemptCtx, cancel := context.WithTimeout(ctx, listTimeout)
		lister := js.ListStreams(attemptCtx)
		var all []*jetstream.StreamInfo
		for info := range lister.Info() {
			all = append(all, info)
		}
		err := denied(js.Conn(), "$JS.API", lister.Err())
		cancel()
		if err == nil {
			return all, nil
		}
		transient := errors.Is(err, context.DeadlineExceeded) || refusalOf(err) == jserr.Transient
		if !transient || try == listAttempts || !js.Conn().IsConnected() || !sys.Sleep(ctx, listRetryDelay) {
			return nil, fmt.Errorf("list the logs of the region: %w", err)
		}
	}
}

// discover returns the region's streams that match the configuration.
func (s *session) discover(ctx context.Context) (found []source, err error) {
	all, err := listStreams(ctx, s.js)
	s.keyRules.update(all)
	for _, info := range all {
		if one, wanted := s.match(info); wanted {
			found = append(found, one)
		}
	}
	return found, err
}

func (s *session) match(info *jetstream.StreamInfo) (source, bool) {
	one := source{
		stream:  info.Config.Name,
		keys:    &s.keyRules,
		replica: logstream.IsReplica(&info.Config),
		form:    logstream.FormOf(s.js, info),
		last:    geo.Offset(info.State.LastSeq),
		listed:  info.TimeStamp,
	}
	one.epochs = logstream.Epochs(&info.Config)
	c, err := geo.ParseCommitLog(one.stream)
	if err == nil {
		one.log, one.origin = c.Log, c.Origin
	}
	if slices.Contains(s.cfg.Streams, one.stream) {
		return one, true
	}
	return one, err == nil && s.wantsAll(c)
}

// wantsAll reports whether all queues of c's log and origin are followed.
func (s *session) wantsAll(c geo.CommitLog) bool {
	return s.cfg.Log != "" && c.Log == s.cfg.Log && (len(s.cfg.Origins) == 0 || slices.Contains(s.cfg.Origins, c.Origin))
}

// listLogNames returns the logs of a region. Unlike listStreams it includes those whose broker is down.
func listLogNames(ctx context.Context, js jetstream.JetStream) (logs []geo.CommitLog, err error) {
	lister := js.StreamNames(ctx)
	for name := range lister.Name() {
		if c, err := geo.ParseCommitLog(name); err == nil {
			logs = append(logs, c)
		}
	}
	if err := denied(js.Conn(), "$JS.API", lister.Err()); err != nil {
		return nil, fmt.Errorf("list the logs of the region: %w", err)
	}
	return logs, nil
}

// notFoundError explains why discover found nothing. The error wraps ErrNoLog only if none of the requested logs
// exists.
func (s *session) notFoundError(ctx context.Context) error {
	wanted := s.cfg.Streams
	if s.cfg.Log != "" {
		wanted = append([]string{string(s.cfg.Log)}, wanted...)
	}
	logs, err := listLogNames(ctx, s.js)
	if err != nil {
		return err
	}
	var here []string
	for _, c := range logs {
		if s.wantsAll(c) || slices.Contains(s.cfg.Streams, c.Stream()) {
			return fmt.Errorf("%s exists but is unavailable", c)
		}
		here = append(here, c.Stream())
	}
	slices.Sort(here)
	if len(here) == 0 {
		here = []string{"no log that this user may read"}
	}
	return fmt.Errorf("%w is named %s; it holds %s", ErrNoLog, strings.Join(wanted, ", "), strings.Join(here, ", "))
}
