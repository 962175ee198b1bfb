package peers

import (
	"fmt"
	"maps"
	"time"

	"geomq/geo/certs"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/internal/node/service/logs"
)

const (
	// reportWindow is how long repeated rejections of a client are not reported.
	reportWindow = time.Hour
	// maxReported limits the reports per window, so that a flood cannot fill the log.
	maxReported = 50
)

const otherKey = "its gossip is not encrypted with this deployment's key"

// rejections tracks the reported clients. It is owned by Watch.
type rejections struct {
	reported map[certs.Rejection]time.Time
	// key is when gossip with another key was last seen.
	key time.Time
}

// Refused records that address was rejected, if err is a certificate error.
func (c *Credentials) Refused(address string, err error) {
	if c.Identity != nil {
		c.Identity.Refused(address, err)
	}
}

// reportRejections records newly rejected clients.
func (c *Credentials) reportRejections(s *rejections, members *gossip.Members, events logs.Recorder) {
	var rejected []certs.Rejection
	if c.Identity != nil {
		rejected = c.Rejections()
	}
	if members != nil {
		if from, at := members.OtherKey(); from != "" && at.After(s.key) {
			s.key = at
			rejected = append(rejected, certs.Rejection{Host: from, Why: otherKey})
		}
	}
	now := time.Now()
	maps.DeleteFunc(s.reported, func(_ certs.Rejection, at time.Time) bool { return now.Sub(at) > reportWindow })
	for _, one := range rejected {
		if _, known := s.reported[one]; known || len(s.reported) >= maxReported {
			continue
		}
		s.reported[one] = now
		c.log.Warn("rejected an unauthenticated client", "host", one.Host, "reason", one.Why)
		events.Record(control.Record{
			Kind: control.PeerRejected, Key: string(control.PeerRejected) + "/" + c.cfg.Node + "/" + one.Host,
			Text: fmt.Sprintf("node %s refused %s: %s", c.cfg.Node, one.Host, one.Why),
		})
	}
}
