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
	// toldFor is for how long nothing more is said of a stranger who comes again.
	toldFor = time.Hour
	// mostTold is how many are told of in that time: whoever knocks from everywhere fills no log.
	mostTold = 50
)

const otherKey = "its gossip is not encrypted with this deployment's key"

// strangers tells people of those who were refused. It belongs to the goroutine of Watch.
type strangers struct {
	told map[certs.Stranger]time.Time
	// key is when gossip with another key was heard last.
	key time.Time
}

// Refused notes who was refused at an address for err, if that is about a certificate.
func (k *Keeper) Refused(address string, err error) {
	if k.Identity != nil {
		k.Identity.Refused(address, err)
	}
}

// tellOfStrangers records those who are new.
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
		k.log.Warn("refused a stranger", "host", one.Host, "reason", one.Why)
		record(control.Record{
			Kind: control.StrangerRefused, Key: string(control.StrangerRefused) + "/" + k.cfg.Node + "/" + one.Host,
			Text: fmt.Sprintf("node %s refused %s: %s", k.cfg.Node, one.Host, one.Why),
		})
	}
}
