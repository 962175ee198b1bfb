package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/geo/control"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// Credentials holds a node's certificate and tracks its plaintext links.
type Credentials struct {
	*certs.Identity // nil without TLS
	cfg             *configs.Config
	log             *slog.Logger
	plaintext       plaintextLinks
}

// NewCredentials loads the configured certificate, if any.
func NewCredentials(cfg *configs.Config, log *slog.Logger) (*Credentials, error) {
	id, err := load(cfg)
	return &Credentials{Identity: id, cfg: cfg, log: log}, err
}

func load(cfg *configs.Config) (*certs.Identity, error) {
	if !cfg.TLS.On() {
		return nil, nil
	}
	id, err := certs.Load(certs.Files{Cert: cfg.TLS.Cert, Key: cfg.TLS.Key, CA: cfg.TLS.CA})
	if err == nil && id.Host() == "" {
		err = fmt.Errorf("%w: %s has no host name (subject alternative name); create a certificate with all names by which others reach this node", certs.ErrFiles, cfg.TLS.Cert)
	}
	if err == nil {
		err = errors.Join(append(id.Faults(), id.CheckRegion(cfg.Region))...)
	}
	if err != nil {
		return nil, fmt.Errorf("tls: %w", err)
	}
	return id, nil
}

// ClientTLS returns the configuration for outgoing connections, or nil without TLS.
func (c *Credentials) ClientTLS() *tls.Config {
	if c.Identity == nil {
		return nil
	}
	return c.Client()
}

// Gateway returns the gateway's TLS settings: the broker's towards clients, and the node's towards brokers. The caller
// adds the Secret.
func (c *Credentials) Gateway() gateway.TLS {
	if c.Identity == nil {
		return gateway.TLS{}
	}
	clients := certs.ClientPolicy(c.cfg.TLS.Verify)
	if clients == certs.NoClientCert && c.cfg.UsersFile != "" {
		clients = certs.Known // users may still log in by certificate
	}
	return gateway.TLS{Server: c.Server(clients), Backend: c.Client(), Optional: c.cfg.TLS.Optional}
}

// plaintextLinks records the brokers that links reach without TLS, and why. The zero value is ready for use.
type plaintextLinks struct {
	mu  sync.Mutex
	why map[string]string // keyed by address
}

// OnConnect returns a callback that records whether a link fell back to plaintext. It is nil unless tls.optional is
// set.
func (c *Credentials) OnConnect() func(address string, why error) {
	if !c.cfg.TLS.Optional {
		return nil
	}
	return func(address string, why error) {
		text := ""
		switch {
		case errors.Is(why, nats.ErrSecureConnWanted):
			text = "it does not support TLS yet"
		case why != nil:
			text = why.Error()
		}
		if c.plaintext.note(address, text) {
			c.log.Warn("a link fell back to plaintext, as tls.optional allows", "broker", address, "reason", text)
		}
	}
}

// note stores why, and reports whether it is a new, non-empty reason.
func (l *plaintextLinks) note(address, why string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.why == nil {
		l.why = map[string]string{}
	}
	changed := why != "" && l.why[address] != why
	if why == "" {
		delete(l.why, address)
	} else {
		l.why[address] = why
	}
	return changed
}

func (l *plaintextLinks) list() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(l.why)) {
		all = append(all, address+": "+l.why[address])
	}
	return all
}

// Show returns the certificate's status for the admin API.
func (c *Credentials) Show() []api.Certificate {
	if c.Identity == nil {
		return nil
	}
	state := c.State()
	shown := api.Certificate{
		Region: c.cfg.Region, Node: c.cfg.Node, File: state.File, Until: state.Until, Optional: c.cfg.TLS.Optional, Clear: c.plaintext.list(),
		Authorities: c.Authorities(),
	}
	if state.Refused != nil {
		shown.Refused = state.Refused.Error()
	}
	return []api.Certificate{shown}
}

// Watch reports each certificate problem and its resolution once, and reports rejected clients.
func (c *Credentials) Watch(ctx context.Context, members *gossip.Members, events logs.Recorder) {
	reported, rejected := "", rejections{reported: map[certs.Rejection]time.Time{}}
	for {
		c.reportRejections(&rejected, members, events)
		text := ""
		if c.Identity != nil {
			text = c.Show()[0].Problem(time.Now())
		}
		if text != reported {
			reported = text
			if text == "" {
				text = fmt.Sprintf("the certificate of node %s is OK again", c.cfg.Node)
				c.log.Info("the node's certificate is OK again")
			} else {
				c.log.Warn("the node's certificate needs attention", "problem", text)
			}
			events.Record(control.Record{Kind: control.NodeCertificate, Key: string(control.NodeCertificate) + "/" + c.cfg.Node, Text: text})
		}
		if !sys.Tick(ctx, time.Second) {
			return
		}
	}
}

// otherKeyWindow is how long gossip with a wrong key is reported. Nodes retry more often than that.
const otherKeyWindow = time.Minute

// OtherKey reports gossip that was rejected because of its key. Nodes with different keys never discover each other, so
// nothing else can explain the problem.
func OtherKey(node string, members *gossip.Members) []string {
	if members == nil {
		return nil
	}
	from, at := members.OtherKey()
	if from == "" || time.Since(at) > otherKeyWindow {
		return nil
	}
	return []string{fmt.Sprintf("%s rejects gossip from %s, which is not encrypted with its key: if that is a node of this deployment, set the same gossip.key on both; otherwise close the port to outside hosts", node, from)}
}
