package identity

import (
	"fmt"
	"maps"
	"time"

	"geomq/geo/certs"
	"geomq/geo/control"
	"geomq/geo/gossip"
)

const (
	// reportWindow is how long repeated rejections of a client are not reported.
	toldFor = time.Hour
	// maxReported limits the reports per window, so that a flood cannot fill the log.
	mostTold = 50
)

const otherKey = "its gossip is not encrypted with this deployment's key"

// rejections tracks the reported clients. It is owned by Watch.
type strangers struct {
	told map[certs.Stranger]time.Time
	// key is when gossip with another key was last seen.
	key time.Time
}

// Refused records that address was rejected, if err is a certificate error.
func (k *Keeper) Refused(address string, err error) {
	if k.Identity != nil {
		k.Identity.Refused(address, err)
	}
}

// reportRejections records newly rejected clients.
func (k *Keeper) tellOfStrangers(s *strangers, members *gossip.Members, record func(control.Record) <-chan struct{}) {
	var came []certs.Stranger
	if k.Identity != nil {
		came = k.Strangers()
	}
	if members != nil {
		if from, at := members.OtherKey(); from != "" && at.After(s.key) {
			s.key = at
			came = append(came, certs.Stranger{Host: from, Why: otherKey})
		}
	}
	now := time.Now()
	maps.DeleteFunc(s.told, func(_ certs.Stranger, at time.Time) bool { return now.Sub(at) > toldFor })
	for _, one := range came {
		if _, known := s.told[one]; known || len(s.told) >= mostTold {
			continue
		}
		s.told[one] = now
		k.log.Warn("rejected an unauthenticated client", "host", one.Host, "reason", one.Why)
		record(control.Record{
			Kind: control.StrangerRefused, Key: string(control.StrangerRefused) + "/" + k.cfg.Node + "/" + one.Host,
			Text: fmt.Sprintf("node %s refused %s: %s", k.cfg.Node, one.Host, one.Why),
		})
	}
}
