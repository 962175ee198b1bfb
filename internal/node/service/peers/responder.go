package peers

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

	"geomq/geo/certs"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
)

// Addresses are the host:port addresses at which a Responder listens.
type Addresses struct{ NATS, Gossip, Admin string }

// Responder answers probes on the ports of a node that is not running. It disconnects clients, which then try another
// node.
type Responder struct {
	nats    net.Listener
	gossip  *gossip.Responder
	admin   *http.Server
	api     net.Addr // address of the admin API
	serving sync.WaitGroup
}

// Listen starts a Responder that identifies itself as p.Own. id is its certificate, or nil for plaintext.
func (p *Prober) Listen(at Addresses, id *certs.Identity) (*Responder, error) {
	s := &Responder{}
	if err := p.open(s, at, id); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (p *Prober) open(s *Responder, at Addresses, id *certs.Identity) (err error) {
	if s.nats, err = net.Listen("tcp", at.NATS); err != nil {
		return fmt.Errorf("listen for NATS: %w", err)
	}
	s.serving.Go(func() { s.serveInfo(p.Own.Node, id) })
	if s.gossip, err = gossip.NewResponder(at.Gossip, member(p.Own), p.Key); err != nil {
		return err
	}
	api, err := net.Listen("tcp", at.Admin)
	if err != nil {
		return fmt.Errorf("listen for HTTP: %w", err)
	}
	s.api = api.Addr()
	if id != nil {
		api = certs.NewDualListener(api, id.Server(certs.NoClientCert))
	}
	s.admin = &http.Server{Handler: http.HandlerFunc(p.answer), ReadTimeout: ProbeTimeout, WriteTimeout: ProbeTimeout, ErrorLog: log.New(io.Discard, "", 0)}
	s.serving.Go(func() { s.admin.Serve(api) })
	return nil
}

// serveInfo sends a NATS INFO line and the certificate to each connection.
func (r *Responder) serveInfo(name string, id *certs.Identity) {
	line, _ := json.Marshal(info{Name: name, Offers: id != nil}) // cannot fail
	for {
		conn, err := r.nats.Accept()
		if err != nil {
			return
		}
		r.serving.Go(func() {
			defer conn.Close()
			conn.SetDeadline(time.Now().Add(ProbeTimeout / 4))
			fmt.Fprintf(conn, "INFO %s\r\n", line)
			if id != nil {
				conn = tls.Server(conn, id.Server(certs.NoClientCert))
			}
			io.Copy(io.Discard, io.LimitReader(conn, maxInfoBytes)) // until the prober disconnects
		})
	}
}

// answer serves probes of the admin API.
func (p *Prober) answer(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/reach") {
		http.Error(w, "this node is not running yet", http.StatusServiceUnavailable)
		return
	}
	json.NewEncoder(w).Encode(api.Connectivity{Ports: p.Own, At: time.Now()})
}

// Close frees the ports.
func (r *Responder) Close() error {
	var errs []error
	if r.nats != nil {
		errs = append(errs, r.nats.Close())
	}
	if r.gossip != nil {
		r.gossip.Close()
	}
	if r.admin != nil {
		ctx, cancel := context.WithTimeout(context.Background(), ProbeTimeout/4)
		defer cancel()
		if r.admin.Shutdown(ctx) != nil {
			errs = append(errs, r.admin.Close())
		}
	}
	r.serving.Wait()
	return errors.Join(errs...)
}
