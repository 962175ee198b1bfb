package reach

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/geo/certs"
	"geomq/geo/gossip"
)

// Place is where a StandIn listens, each host:port.
type Place struct{ NATS, Gossip, Admin string }

// StandIn answers at a node's ports, while the node itself doesn't run, to those who try them. Clients
// that come meanwhile are turned away, and find another node.
type StandIn struct {
	nats    net.Listener
	gossip  *gossip.StandIn
	admin   *http.Server
	api     net.Addr // of admin
	serving sync.WaitGroup
}

// Stand listens at the node's ports until Close. The Prober's Own tells others who answers, and id is the
// certificate that it shows; nil: it speaks in clear.
func (p *Prober) Stand(at Place, id *certs.Identity) (*StandIn, error) {
	s := &StandIn{}
	if err := p.open(s, at, id); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (p *Prober) open(s *StandIn, at Place, id *certs.Identity) (err error) {
	if s.nats, err = net.Listen("tcp", at.NATS); err != nil {
		return fmt.Errorf("listen for NATS: %w", err)
	}
	s.serving.Go(func() { s.introduce(p.Own.Node, id) })
	if s.gossip, err = gossip.Stand(at.Gossip, member(p.Own), p.Key); err != nil {
		return err
	}
	api, err := net.Listen("tcp", at.Admin)
	if err != nil {
		return fmt.Errorf("listen for HTTP: %w", err)
	}
	s.api = api.Addr()
	if id != nil {
		api = certs.Both(api, id.Server(certs.Anybody))
	}
	s.admin = &http.Server{Handler: http.HandlerFunc(p.answer), ReadTimeout: Patience, WriteTimeout: Patience, ErrorLog: log.New(io.Discard, "", 0)}
	s.serving.Go(func() { s.admin.Serve(api) })
	return nil
}

// introduce tells who connects what a NATS server would, and shows its certificate.
func (s *StandIn) introduce(name string, id *certs.Identity) {
	line, _ := json.Marshal(info{Name: name, Offers: id != nil}) // can't fail
	for {
		conn, err := s.nats.Accept()
		if err != nil {
			return
		}
		s.serving.Go(func() {
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(Patience / 4))
			fmt.Fprintf(conn, "INFO %s\r\n", line)
			if id != nil {
				conn = tls.Server(conn, id.Server(certs.Anybody))
			}
			io.Copy(io.Discard, io.LimitReader(conn, longestInfo)) // until the other side has seen all
		})
	}
}

// answer tells those who try the admin API who would be there.
func (p *Prober) answer(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/reach") {
		http.Error(w, "this node does not run yet", http.StatusServiceUnavailable)
		return
	}
	json.NewEncoder(w).Encode(admin.Reached{Ports: p.Own, At: time.Now()})
}

// Close frees the ports.
func (s *StandIn) Close() error {
	var errs []error
	if s.nats != nil {
		errs = append(errs, s.nats.Close())
	}
	if s.gossip != nil {
		s.gossip.Close()
	}
	if s.admin != nil {
		ctx, cancel := context.WithTimeout(context.Background(), Patience/4)
		defer cancel()
		if s.admin.Shutdown(ctx) != nil {
			errs = append(errs, s.admin.Close())
		}
	}
	s.serving.Wait()
	return errors.Join(errs...)
}
